// How a container is set up: its command, ports, probes, environment and mounts. It reads no Secret.
import type { ComponentChildren, VNode } from "preact";
import type { Container, EnvVar, Pod, Probe } from "../api/types";
import { chips, Facts, ObjectLink, Section } from "../components/basics";
import { count, join } from "../model/format";
import { containersOf } from "../model/state";

function commandText(words: string[] = []): string {
  return words.map((word) => (/^[^\s"']+$/.test(word) ? word : JSON.stringify(word))).join(" ");
}

function probeText(probe?: Probe): string | undefined {
  if (!probe) return undefined;
  const { httpGet, tcpSocket, grpc, exec } = probe;
  return join(
    " · ",
    httpGet && `${httpGet.scheme} GET ${httpGet.host ?? ""}:${httpGet.port}${httpGet.path ?? ""}`,
    tcpSocket && `TCP ${tcpSocket.host ?? ""}:${tcpSocket.port}`,
    grpc && join(" ", `gRPC :${grpc.port}`, grpc.service),
    commandText(exec?.command),
    probe.initialDelaySeconds && `after ${probe.initialDelaySeconds}s`,
    `every ${probe.periodSeconds}s`,
    `timeout ${probe.timeoutSeconds}s`,
    `fails after ${count(probe.failureThreshold, "attempt")}`,
  );
}

/** To the first object that has a name. names: by kind. */
function link(
  { metadata: { namespace } }: Pod,
  names: Record<string, string | undefined>,
): VNode | undefined {
  const [kind, name] = Object.entries(names).find(([, one]) => one) ?? [];
  return kind && name ? (
    <ObjectLink to={{ kind, namespace, name }}>{`${kind} ${name}`}</ObjectLink>
  ) : undefined;
}

function variableValue(pod: Pod, { value, valueFrom }: EnvVar): ComponentChildren {
  if (!valueFrom) return <code>={value}</code>;
  const { secretKeyRef, configMapKeyRef, fieldRef, resourceFieldRef, fileKeyRef } = valueFrom;
  const key = (secretKeyRef ?? configMapKeyRef ?? fileKeyRef)?.key;
  return [
    key ? ` from key ${key} of ` : " from ",
    link(pod, { Secret: secretKeyRef?.name, ConfigMap: configMapKeyRef?.name }),
    fieldRef?.fieldPath,
    resourceFieldRef?.resource,
    fileKeyRef && `${fileKeyRef.path} in volume ${fileKeyRef.volumeName}`,
  ];
}

function volumeSource(pod: Pod, name: string): ComponentChildren {
  const volume = pod.spec.volumes?.find((one) => one.name === name) ?? { name };
  return (
    link(pod, {
      PersistentVolumeClaim: volume.ephemeral
        ? `${pod.metadata.name}-${name}`
        : volume.persistentVolumeClaim?.claimName,
      ConfigMap: volume.configMap?.name,
      Secret: volume.secret?.secretName,
    }) ??
    join(
      " ",
      Object.keys(volume).find((key) => key !== "name"),
      volume.hostPath?.path ?? name,
    )
  );
}

function line(name: string, ...rest: ComponentChildren[]): VNode {
  return (
    <span class="line">
      <code>{name}</code>
      {rest}
    </span>
  );
}

function ContainerSetup({ pod, container }: { pod: Pod; container: Container }): VNode {
  const {
    command,
    args,
    ports = [],
    env = [],
    envFrom = [],
    volumeMounts = [],
    volumeDevices = [],
  } = container;
  return (
    <Section title={`Container ${container.name}`}>
      <Facts
        facts={{
          Command: command ? chips([commandText(command)]) : <span class="muted">That of the image</span>,
          Arguments: args && chips([commandText(args)]),
          Ports: chips(
            ports.map(({ name, containerPort, protocol, hostPort }) =>
              join(" ", name, `${containerPort}/${protocol}`, hostPort && `(host port ${hostPort})`),
            ),
          ),
          "Startup probe": probeText(container.startupProbe),
          "Readiness probe": probeText(container.readinessProbe),
          "Liveness probe": probeText(container.livenessProbe),
          Environment: [
            ...envFrom.map(({ prefix = "", secretRef, configMapRef }) =>
              line(
                `${prefix}*`,
                " from ",
                link(pod, { Secret: secretRef?.name, ConfigMap: configMapRef?.name }),
              ),
            ),
            ...env.map((variable) => line(variable.name, variableValue(pod, variable))),
          ],
          Mounts: volumeMounts.map(({ name, mountPath, readOnly, subPathExpr, subPath = subPathExpr }) =>
            line(
              mountPath,
              " from ",
              subPath && `${subPath} of `,
              volumeSource(pod, name),
              readOnly && ", read-only",
            ),
          ),
          Devices: volumeDevices.map(({ name, devicePath }) =>
            line(devicePath, " from ", volumeSource(pod, name)),
          ),
        }}
      />
    </Section>
  );
}

export function ContainerSetups({ object: pod }: { object: Pod }): VNode {
  return (
    <>
      {containersOf(pod).map((container) => (
        <ContainerSetup key={container.name} pod={pod} container={container} />
      ))}
    </>
  );
}
