// Notifiers: add, test and delete.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { Delete } from "../actions/delete";
import { request, requestJson, sleep } from "../api/client";
import { saveWithSecret } from "../api/credentials";
import { useWatch } from "../api/hooks";
import type { Notifier } from "../api/machine-types";
import { notifiers, pathOf, secrets } from "../api/resources";
import { right } from "../api/rights";
import { Notice, Page, Select } from "../components/basics";
import { CaField } from "../components/ca-field";
import { Action, Confirm } from "../components/dialog";
import { Checkbox, TextField } from "../components/fields";
import { ObjectTable, stateColumn, timeColumn } from "../components/table";
import type { State } from "../model/state";

const TEST_POLL_MS = 500;
const TEST_POLLS = 120;
const FORMATS: [format: string, title: string, example: string][] = [
  ["Ntfy", "ntfy", "https://ntfy.example.com/topic"],
  ["Slack", "Slack", "The URL of an incoming webhook"],
  ["Alertmanager", "Alertmanager", "http://alerts.example.com:9093"],
  ["JSON", "JSON webhook", "https://example.com/hook"],
  ["Heartbeat", "Heartbeat", "A URL that expects a request every minute"],
];

function AddForm(): VNode {
  const [format, setFormat] = useState("Ntfy");
  const [name, setName] = useState<string>();
  const [clusterName, setClusterName] = useState("keelson");
  const [url, setUrl] = useState("");
  const [username, setUsername] = useState("");
  const [secret, setSecret] = useState("");
  const [ca, setCa] = useState("");
  const [workloads, setWorkloads] = useState(false);
  const metadata = { name: name ?? format.toLowerCase() };
  const add = (): Promise<void> =>
    saveWithSecret("notifier", { url, username, [username ? "password" : "token"]: secret }, (secretName) =>
      requestJson(pathOf(notifiers), {
        method: "POST",
        body: {
          metadata,
          spec: {
            format,
            secretName,
            clusterName,
            ca,
            workloads: (workloads && format !== "Heartbeat") || undefined,
          },
        },
      }),
    );
  return (
    <Confirm verb="Add" run={add}>
      <Select
        label="Send to"
        value={format}
        options={FORMATS.map(([value, title]) => [value, title])}
        onChange={setFormat}
      />
      <TextField label="Name" required value={metadata.name} onChange={setName} />
      <TextField
        label="URL"
        required
        format={["https?://\\S+", "Enter a URL that starts with https:// or http://."]}
        placeholder={FORMATS.find(([value]) => value === format)?.[2]}
        value={url}
        onChange={setUrl}
      />
      {format !== "Heartbeat" && (
        <TextField label="Cluster name in messages" required value={clusterName} onChange={setClusterName} />
      )}
      {format !== "Heartbeat" && (
        <Checkbox label="Also send failed workloads" checked={workloads} onChange={setWorkloads} />
      )}
      <TextField label="User name (optional)" value={username} onChange={setUsername} />
      <TextField
        label={username ? "Password" : "Token (optional)"}
        secret
        value={secret}
        onChange={setSecret}
      />
      <CaField value={ca} onChange={setCa} />
      <p class="muted">The URL and the credentials are stored in a Secret in kube-system.</p>
    </Confirm>
  );
}

/** The leader sends it, as it does real messages. Returns the receiver's status. */
async function sendTest({ metadata }: Notifier, signal: AbortSignal): Promise<string> {
  const path = pathOf(notifiers, metadata);
  const id = crypto.randomUUID();
  await request(path, { method: "PATCH", body: { spec: { test: id } }, signal });
  for (let polls = 0; polls < TEST_POLLS; polls++) {
    await sleep(TEST_POLL_MS);
    const test = (await requestJson<Notifier>(path, { signal })).status?.test;
    if (test?.id !== id) continue;
    if (!test.succeeded) throw new Error(`Not delivered: ${test.message}`);
    return test.message;
  }
  throw new Error("The cluster has not recorded a result. See the problems on the overview.");
}

function TestForm({ notifier }: { notifier: Notifier }): VNode {
  const [result, setResult] = useState("");
  return (
    <Confirm verb="Send" staysOpen run={async (signal) => setResult(await sendTest(notifier, signal))}>
      <p>The cluster sends {notifier.spec.format === "Heartbeat" ? "a heartbeat" : "a test message"} now.</p>
      {result && <Notice severity="ok">Delivered: {result}</Notice>}
    </Confirm>
  );
}

function WorkloadSwitch({ notifier: { metadata, spec } }: { notifier: Notifier }): VNode | null {
  if (spec.format === "Heartbeat") return null;
  const body = { spec: { workloads: spec.workloads ? null : true } };
  const label = spec.workloads ? "Omit workloads" : "Send workloads";
  return (
    <Action
      label={label}
      title={`${label} with ${metadata.name}?`}
      needs={[right("patch", notifiers, metadata)]}
    >
      <Confirm verb={label} run={() => request(pathOf(notifiers, metadata), { method: "PATCH", body })}>
        <p>
          It {spec.workloads ? "no longer" : "also"} tells you of Deployments, StatefulSets and DaemonSets
          that lack ready pods.
        </p>
      </Confirm>
    </Action>
  );
}

function notifierState({ status }: Notifier): State {
  const label = status?.phase ?? "Waiting";
  return { label, severity: label === "Delivered" ? "ok" : label === "Failed" ? "error" : "neutral" };
}

export default function Notifications(): VNode {
  const list = useWatch(notifiers);
  return (
    <Page
      title="Notifications"
      actions={
        <Action
          label="Add a notifier"
          needs={[right("create", notifiers), right("create", secrets, { namespace: "kube-system" })]}
          title="Add a notifier"
        >
          <AddForm />
        </Action>
      }
    >
      <p class="muted">
        A notifier tells you when a problem of the cluster begins or ends. A cluster that is down cannot do
        that, so also add a heartbeat, to a monitor that raises an alarm when it stops.
      </p>
      <ObjectTable
        noun="notifiers"
        rows={list.items}
        sources={[list]}
        columns={[
          stateColumn(notifierState),
          {
            title: "Format",
            value: ({ spec }) => `${spec.format}${spec.workloads ? ", with workloads" : ""}`,
          },
          timeColumn<Notifier>("Last delivery", ({ status }) => status?.lastDeliveryTime),
          { title: "Message", style: "text", value: ({ status }) => status?.message },
          {
            title: "Actions",
            style: "number",
            value: () => undefined,
            render: (notifier) => (
              <>
                <Action
                  label="Test"
                  needs={[right("patch", notifiers, notifier.metadata)]}
                  title={`Test ${notifier.metadata.name}`}
                >
                  <TestForm notifier={notifier} />
                </Action>{" "}
                <WorkloadSwitch notifier={notifier} />{" "}
                <Delete resource={{ ...notifiers, verbs: ["delete"] }} object={notifier} />
              </>
            ),
          },
        ]}
      />
    </Page>
  );
}
