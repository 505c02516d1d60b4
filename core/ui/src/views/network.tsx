// From Ingress to Service to pod, with the broken link marked.
import type { VNode } from "preact";
import { DeployLink } from "../actions/deploy";
import { useWatch } from "../api/hooks";
import * as api from "../api/resources";
import { useMissingSecrets } from "../api/tls-secrets";
import type { Ingress, Service } from "../api/types";
import { ObjectLink, Page, Section, type Source } from "../components/basics";
import { type Column, Table } from "../components/table";
import { join } from "../model/format";
import { type Hop, type Route, RouteTracer } from "../model/routes";
import { objectHref } from "../router";

const MAX_PODS_SHOWN = 3;

function HopBox({ title, url, object, detail, broken, pods = [] }: Hop): VNode {
  return (
    <div class={broken ? "hop broken" : "hop"}>
      {url ? (
        <>
          <strong>
            <a class="outside" href={url} target="_blank" rel="noreferrer">
              {title}
            </a>
          </strong>
          {object && <ObjectLink to={object}>Ingress {object.name}</ObjectLink>}
        </>
      ) : (
        <strong>{object ? <ObjectLink to={object}>{title}</ObjectLink> : title}</strong>
      )}
      {detail && <span class="muted">{detail}</span>}
      {broken && <span class="cause">{broken}</span>}
      {pods.slice(0, MAX_PODS_SHOWN).map((pod) => (
        <a key={pod.object.name} href={objectHref(pod.object)}>
          {pod.object.name}
          {!pod.ready && " (not ready)"}
        </a>
      ))}
      {pods.length > MAX_PODS_SHOWN && <span class="muted">and {pods.length - MAX_PODS_SHOWN} more</span>}
    </div>
  );
}

function hopColumn(title: string, name: "ingress" | "service" | "pods"): Column<Route> {
  return {
    title,
    style: "text",
    value: ({ [name]: hop }) => join(" ", hop?.title, hop?.object?.name, hop?.detail, hop?.broken),
    render: ({ [name]: hop }) => hop && <HopBox {...hop} />,
  };
}

function isBroken({ ingress, service, pods }: Route): boolean {
  return Boolean(ingress?.broken ?? service.broken ?? pods?.broken);
}

interface RouteTableProps {
  noun: string;
  namespace?: string;
  source?: Source;
  firstStep?: VNode;
  trace(tracer: RouteTracer): Route[];
}

function RouteTable({ noun, namespace, source, firstStep, trace }: RouteTableProps): VNode {
  const services = useWatch(api.services, { namespace });
  const slices = useWatch(api.endpointSlices, { namespace });
  // What was not loaded must not be reported as missing.
  const known = [services, slices].every(({ loading, error, items }) => !loading && (!error || items.length));
  const routes = known ? trace(new RouteTracer(services.items, slices.items)) : [];
  return (
    <div class="routes stack">
      <Table
        noun={noun}
        firstStep={firstStep}
        rowKey={({ key }) => key}
        sources={[services, slices, ...(source ? [source] : [])]}
        rows={routes.sort((a, b) => Number(isBroken(b)) - Number(isBroken(a)))}
        columns={[
          !namespace && { title: "Namespace", value: (route) => route.namespace },
          routes.some(({ ingress }) => ingress) && hopColumn("Ingress", "ingress"),
          hopColumn("Service", "service"),
          hopColumn("Pods", "pods"),
        ]}
      />
    </div>
  );
}

export default function Network({ namespace }: { namespace: string }): VNode {
  const ingresses = useWatch(api.ingresses, { namespace });
  const missing = useMissingSecrets(ingresses.items);
  const services = useWatch(api.services, { namespace });
  return (
    <Page title="Network">
      <Section title="Ingresses">
        <RouteTable
          noun="Ingresses"
          namespace={namespace}
          source={ingresses}
          firstStep={<DeployLink namespace={namespace} text="Deploy an image with a host name" />}
          trace={(tracer) => ingresses.items.flatMap((one) => tracer.fromIngress(one, missing))}
        />
      </Section>
      <Section title="Services">
        <RouteTable
          noun="Services"
          firstStep={<DeployLink namespace={namespace} text="Deploy an image with a port" />}
          namespace={namespace}
          trace={(tracer) => services.items.flatMap((one) => tracer.fromService(one))}
        />
      </Section>
    </Page>
  );
}

export function IngressSummary({ object }: { object: Ingress }): VNode {
  const missing = useMissingSecrets([object]);
  return (
    <RouteTable
      noun="paths"
      namespace={object.metadata.namespace}
      trace={(tracer) => tracer.fromIngress(object, missing)}
    />
  );
}

export function ServiceSummary({ object }: { object: Service }): VNode {
  return (
    <RouteTable
      noun="ports"
      namespace={object.metadata.namespace}
      trace={(tracer) => tracer.fromService(object)}
    />
  );
}
