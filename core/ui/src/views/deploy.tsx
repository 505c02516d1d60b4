// Runs an image: a Deployment, and on request its Service, volume and Ingress.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { request, toApiError, warningsOf } from "../api/client";
import { useTask } from "../api/hooks";
import * as api from "../api/resources";
import { right, useRights } from "../api/rights";
import { Allowed, Failure, Notice, Page, Warnings } from "../components/basics";
import { type Format, NAME_FORMAT, TextField } from "../components/fields";
import { objectHref } from "../router";

const EMPTY = { image: "", name: "", port: "", host: "", path: "", size: "1Gi" };
type Application = typeof EMPTY;

/** The API accepts any image and a size of 10 bytes, and refuses the rest in terms of objects that the user has not seen. */
const FORMATS: Record<keyof Application, Format> = {
  image: ["(?!.*://)\\S+", "Enter only the image's name, such as nginx:1.27, without https:// or a command."],
  name: NAME_FORMAT,
  port: ["[1-9]\\d{0,4}", "Enter one port number, such as 8080."],
  host: [
    "[a-z0-9.*\\-]+",
    "Enter only the name in lower case, such as shop.example.com, without http:// or a path.",
  ],
  path: ["/.*", "Enter the path in the container, starting with /."],
  size: ["\\d+(\\.\\d+)?[MGT]i?", "Enter a number and a unit, such as 500Mi or 10Gi."],
};

/** As nginx for registry.example/library/nginx:1.27. */
function nameOf(image: string): string {
  const last = image.split("@")[0]?.split("/").at(-1)?.split(":")[0] ?? "";
  return last.toLowerCase().replace(/[^a-z0-9]+/g, "-");
}

/** The specs to create, in order. */
function specsOf({ image, name, port, host, path, size }: Application): [api.Resource, object][] {
  const labels = { "app.kubernetes.io/name": name };
  const container = {
    name,
    image,
    ports: port ? [{ containerPort: Number(port) }] : undefined,
    readinessProbe: port ? { tcpSocket: { port: Number(port) } } : undefined,
    volumeMounts: path ? [{ name: "data", mountPath: path }] : undefined,
  };
  const volumes = path ? [{ name: "data", persistentVolumeClaim: { claimName: name } }] : undefined;
  const backend = { service: { name, port: { number: Number(port) } } };
  const specs: [api.Resource, object][] = [];
  if (path)
    specs.push([api.claims, { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: size } } }]);
  specs.push([
    api.deployments,
    {
      selector: { matchLabels: labels },
      // Two pods must not write to the volume at once.
      strategy: path ? { type: "Recreate" } : undefined,
      template: { metadata: { labels }, spec: { containers: [container], volumes } },
    },
  ]);
  if (port) specs.push([api.services, { selector: labels, ports: [{ port: Number(port) }] }]);
  if (port && host)
    specs.push([
      api.ingresses,
      { rules: [{ host, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }] },
    ]);
  return specs;
}

/** All objects are tried first, so that a mistake leaves none behind. Returns the API's warnings. */
async function deploy(application: Application, namespace: string): Promise<string[]> {
  const { name } = application;
  const metadata = { name, labels: { "app.kubernetes.io/name": name } };
  const created: string[] = [];
  const warnings = new Set<string>();
  for (const dryRun of ["All", undefined])
    for (const [resource, spec] of specsOf(application)) {
      const response = await request(api.pathOf(resource, { namespace }), {
        method: "POST",
        query: { dryRun },
        body: { metadata, spec },
      }).catch((error) => {
        const left = created.length ? `Already created: ${created.join(", ")}.` : "Nothing was created.";
        throw new Error(`${toApiError(error).message}\n${left}`);
      });
      for (const text of warningsOf(response)) warnings.add(text);
      if (!dryRun) created.push(`${resource.kind} ${name}`);
    }
  return [...warnings];
}

function DeployForm({ namespace }: { namespace: string }): VNode {
  const [typed, setTyped] = useState(EMPTY);
  const [warnings, setWarnings] = useState<string[]>();
  const task = useTask();
  const may = useRights();
  const mayCreate = (resource: api.Resource): unknown => may([right("create", resource, { namespace })]);
  const name = typed.name || nameOf(typed.image);
  const page = objectHref({ ...api.deployments, namespace, name });
  const field = (
    key: keyof Application,
  ): { value: string; format: Format; onChange(value: string): void } => ({
    value: typed[key],
    format: FORMATS[key],
    onChange: (value) => setTyped({ ...typed, [key]: value.trim() }),
  });
  const submit = (event: Event): void => {
    event.preventDefault();
    void task.run(async () => {
      const texts = await deploy({ ...typed, name }, namespace);
      if (texts.length) setWarnings(texts);
      else location.hash = page;
    });
  };
  if (warnings)
    return (
      <>
        <Notice severity="ok">
          Created <a href={page}>{name}</a>.
        </Notice>
        <Warnings texts={warnings} />
      </>
    );
  return (
    <form class="card stack form" onSubmit={submit}>
      <TextField
        key="image"
        label="Image"
        required
        placeholder="registry.example/shop/web:1.2"
        {...field("image")}
      />
      <TextField key="name" label="Name" placeholder={name || "From the image"} {...field("name")} />
      {mayCreate(api.services) && (
        <TextField key="port" label="Port that it listens on (optional)" {...field("port")} />
      )}
      {typed.port && mayCreate(api.ingresses) && (
        <TextField
          key="host"
          label="Host name for HTTP (optional)"
          placeholder="shop.example.com"
          {...field("host")}
        />
      )}
      {typed.port && typed.host && (
        <p class="muted">Point this name at a node's address in your DNS. Whoever reaches it can connect.</p>
      )}
      {mayCreate(api.claims) && (
        <TextField
          key="path"
          label="Folder to keep on a volume (optional)"
          placeholder="/data"
          {...field("path")}
        />
      )}
      {typed.path && <TextField key="size" label="Size of the volume" required {...field("size")} />}
      <Failure error={task.error} />
      <div class="controls">
        <button type="submit" class="primary" aria-disabled={task.busy}>
          Deploy
        </button>
      </div>
    </form>
  );
}

export default function Deploy({ namespace: selected }: { namespace: string }): VNode {
  const namespace = selected || "default";
  return (
    <Page title="Deploy an image">
      <Allowed
        needs={[right("create", api.deployments, { namespace })]}
        otherwise={`You may not create Deployments in ${namespace}.`}
      >
        <p class="muted">
          This runs one pod in the namespace <strong>{namespace}</strong>. For anything else,{" "}
          <a href="#/create">create objects from YAML</a>.
        </p>
        <DeployForm namespace={namespace} />
      </Allowed>
    </Page>
  );
}
