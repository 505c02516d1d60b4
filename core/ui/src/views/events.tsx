import type { VNode } from "preact";
import { useWatch } from "../api/hooks";
import { fieldEquals, keyOf, type Snapshot } from "../api/informer";
import * as api from "../api/resources";
import type { KubeEvent, KubeObject } from "../api/types";
import { ObjectLink, Page, Section } from "../components/basics";
import { stateColumn, Table, timeColumn } from "../components/table";
import { join } from "../model/format";
import { eventTime } from "../model/state";

function subject({ involvedObject: { kind, namespace, name } }: KubeEvent): string {
  return join(" ", kind, join("/", namespace, name));
}

export function EventTable({
  events,
  showObject = false,
}: {
  events: Snapshot<KubeEvent>;
  showObject?: boolean;
}): VNode {
  return (
    <Table<KubeEvent>
      noun="events"
      sources={[events]}
      rowKey={keyOf}
      rows={events.items.toSorted(
        (a, b) => Number(eventTime(a) < eventTime(b)) - Number(eventTime(a) > eventTime(b)),
      )}
      columns={[
        stateColumn(
          ({ reason = "Unknown", type }) => ({
            label: reason,
            severity: type === "Warning" ? "warning" : "neutral",
          }),
          "Reason",
        ),
        showObject && {
          title: "Object",
          style: "text",
          value: subject,
          render: (event) => (
            <ObjectLink to={{ kind: "", name: "", ...event.involvedObject }}>{subject(event)}</ObjectLink>
          ),
        },
        { title: "Message", style: "text", value: ({ message }) => message },
        { title: "Count", style: "number", value: (event) => event.series?.count ?? event.count ?? 1 },
        timeColumn("Last seen", eventTime),
      ]}
    />
  );
}

export function ObjectEvents({ object: { kind, metadata } }: { object: KubeObject }): VNode {
  const fieldSelector = `${fieldEquals("involvedObject.kind", kind)},${fieldEquals("involvedObject.name", metadata.name)}`;
  const events = useWatch(api.events, { namespace: metadata.namespace, fieldSelector });
  // Not those of a predecessor. A kubelet puts a node's name, or a static pod's hash, in place of the UID.
  const own = [undefined, metadata.uid, metadata.name, metadata.annotations?.["kubernetes.io/config.mirror"]];
  return (
    <Section title="Events">
      {" "}
      <EventTable
        events={{ ...events, items: events.items.filter((event) => own.includes(event.involvedObject.uid)) }}
      />
    </Section>
  );
}

export function Events({ namespace }: { namespace: string }): VNode {
  return (
    <Page title="Events">
      <EventTable events={useWatch(api.events, { namespace })} showObject />
    </Page>
  );
}
