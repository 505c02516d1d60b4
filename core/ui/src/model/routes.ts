// Follows each Ingress path and Service port to its pods, and finds where that fails.
import { keyOf } from "../api/informer";
import type {
  EndpointSlice,
  Ingress,
  IngressBackend,
  Labels,
  Reference,
  Service,
  ServicePort,
} from "../api/types";
import { referenceTo } from "../router";
import { join, labelPairs } from "./format";

export interface Hop {
  title: string;
  /** Where a browser reaches it. */
  url?: string;
  object?: Reference;
  detail?: string;
  /** Why traffic stops here. */
  broken?: string;
  /** Of the pods that it should lead to. */
  selector?: Labels;
  pods?: { object: Reference; ready: boolean }[];
}

export interface Route {
  key: string;
  namespace: string;
  ingress?: Hop;
  service: Hop;
  pods?: Hop;
}

/** Keelson's own processes serve these, without pods. */
const BUILT_IN = ["kube-system/kube-dns", "keelson-ingress/ingress"];

function addressesOf({ status }: Ingress | Service): string {
  const [first, ...others] = status?.loadBalancer?.ingress ?? [];
  return join(" ", first?.ip ?? first?.hostname, others.length && `and ${others.length} more`);
}

function podsHop(service: Service, port: ServicePort | undefined, slices: EndpointSlice[]): Hop {
  const { spec } = service;
  if (spec.externalName) return { title: spec.externalName, detail: "External name" };
  if (!spec.selector && BUILT_IN.includes(keyOf(service)))
    return { title: "Built in", detail: "Served by the nodes" };
  if (!slices.some(({ endpoints }) => endpoints?.length)) {
    const selector = labelPairs(spec.selector).join(", ");
    return {
      title: "No pods",
      broken: selector
        ? `No running pod has the labels ${selector}.`
        : "The Service has no selector and no endpoints.",
    };
  }
  const serving = slices.filter(
    ({ ports }) => !port || ports?.some(({ name = "" }) => name === (port.name ?? "")),
  );
  // A dual-stack pod is in two slices.
  const endpoints = [
    ...new Map(
      serving
        .flatMap((slice) => slice.endpoints ?? [])
        .map((one) => [one.targetRef?.name ?? one.addresses[0], one]),
    ).values(),
  ];
  if (!endpoints.length) return { title: "No pods", broken: `No pod has a port named ${port?.targetPort}.` };
  const ready = endpoints.filter(({ conditions }) => conditions?.ready !== false).length;
  return {
    title: `${ready} of ${endpoints.length} ready`,
    broken: ready ? undefined : "No pod is ready.",
    detail: endpoints.flatMap(({ targetRef, addresses }) => (targetRef ? [] : addresses)).join(", "),
    pods: endpoints
      .flatMap(({ targetRef, conditions }) =>
        targetRef ? [{ object: targetRef, ready: conditions?.ready !== false }] : [],
      )
      .sort((a, b) => Number(a.ready) - Number(b.ready)),
  };
}

export class RouteTracer {
  private readonly services: Map<string, Service>;
  private readonly slices: Map<string, EndpointSlice[]>;

  constructor(services: Service[], slices: EndpointSlice[]) {
    this.services = new Map(services.map((service) => [keyOf(service), service]));
    this.slices = Map.groupBy(
      slices,
      ({ metadata }) => `${metadata.namespace}/${metadata.labels?.["kubernetes.io/service-name"]}`,
    );
  }

  private fromPort(service: Service, port?: ServicePort): Pick<Route, "service" | "pods"> {
    const { metadata, spec } = service;
    return {
      service: {
        title: join(":", metadata.name, port?.port),
        object: referenceTo(service),
        detail: join(
          " · ",
          spec.clusterIP === "None"
            ? "Headless"
            : join(" ", spec.type, addressesOf(service) || spec.externalIPs?.[0] || spec.clusterIP),
          port?.nodePort && `node port ${port.nodePort}`,
          port && `to ${port.targetPort}/${port.protocol}`,
        ),
      },
      pods: { ...podsHop(service, port, this.slices.get(keyOf(service)) ?? []), selector: spec.selector },
    };
  }

  private fromBackend(namespace: string, backend: IngressBackend): Pick<Route, "service" | "pods"> {
    if (!backend.service)
      return { service: { title: `${backend.resource?.kind} ${backend.resource?.name}` } };
    const wanted = backend.service.port.name ?? backend.service.port.number;
    const title = `${backend.service.name}:${wanted}`;
    const service = this.services.get(`${namespace}/${backend.service.name}`);
    if (!service) return { service: { title, broken: "The Service does not exist." } };
    const port = service.spec.ports?.find(
      (one) => one.protocol === "TCP" && (one.name === wanted || one.port === wanted),
    );
    if (port || service.spec.externalName) return this.fromPort(service, port);
    return {
      service: { title, object: referenceTo(service), broken: `The Service has no TCP port ${wanted}.` },
    };
  }

  fromService(service: Service): Route[] {
    const { namespace = "" } = service.metadata;
    return (service.spec.ports ?? [undefined]).map((port, index) => {
      const hops = this.fromPort(service, port);
      if (service.spec.type === "LoadBalancer" && !addressesOf(service) && !service.spec.externalIPs?.length)
        hops.service.broken = "No external address is assigned. See its events.";
      return { key: `${keyOf(service)}/${index}`, namespace, ...hops };
    });
  }

  /** missingSecrets: as "NAMESPACE/NAME". */
  fromIngress(ingress: Ingress, missingSecrets: string[]): Route[] {
    const { name, namespace = "" } = ingress.metadata;
    const { rules = [], tls = [], defaultBackend, ingressClassName } = ingress.spec;
    const paths = rules.flatMap(({ host = "*", http }) =>
      (http?.paths ?? []).map(({ path = "/", backend }) => ({ host, path, title: host + path, backend })),
    );
    if (defaultBackend)
      paths.push({ host: "*", path: "/", title: "Default backend", backend: defaultBackend });
    const address = addressesOf(ingress);
    const broken = address
      ? undefined
      : `No controller has given it an address. Check its class (${ingressClassName ?? "none"}).`;
    const tlsOf = (host: string): (typeof tls)[number] | undefined =>
      tls.find(({ hosts = [host] }) => hosts.includes(host) || hosts.includes(host.replace(/^[^.]+/, "*")));
    // A path may be a regular expression. The link has only its plain beginning.
    const urlOf = (host: string, path: string): string | undefined =>
      host.includes("*")
        ? undefined
        : `http${tlsOf(host) ? "s" : ""}://${host}${/^\/[\w/.~%-]*?(?=\.?[^\w/.~%-]|$)/.exec(path)?.[0] ?? "/"}`;
    const tlsFault = (host: string): string | undefined => {
      const entry = tlsOf(host);
      return missingSecrets.includes(`${namespace}/${entry?.secretName}`)
        ? `The TLS Secret ${entry?.secretName} does not exist.`
        : undefined;
    };
    return paths.map(({ host, path, title, backend }, index) => ({
      key: `${keyOf(ingress)}/${index}`,
      namespace,
      ingress: {
        title,
        url: urlOf(host, path),
        object: referenceTo(ingress),
        detail: join(" · ", !urlOf(host, path) && name, address),
        broken: broken ?? tlsFault(host),
      },
      ...this.fromBackend(namespace, backend),
    }));
  }
}
