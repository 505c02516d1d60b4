// PersistentVolumeClaims with their use and their last backup.
import type { VNode } from "preact";
import { DeployLink } from "../actions/deploy";
import { usePoll, useWatch } from "../api/hooks";
import { keyOf } from "../api/informer";
import type { Usage } from "../api/machine-types";
import * as api from "../api/resources";
import type { Claim, Pod } from "../api/types";
import { Age, Badge, Meter, Notice, ObjectLink, Page, type Source } from "../components/basics";
import { ObjectTable, stateColumn } from "../components/table";
import { backupsByClaim, protectionOf, unlistedIn } from "../model/backups";
import { count, formatBytes, join, parseQuantity } from "../model/format";
import { claimsOf, isFinished, type State } from "../model/state";
import { referenceTo } from "../router";
import { DeletedVolumes } from "./deleted-volumes";
import { ReplicatedVolumes } from "./replicated-volumes";

function claimState({ metadata, status }: Claim): State {
  const label = metadata.deletionTimestamp ? "Terminating" : (status?.phase ?? "Pending");
  return { label, severity: label === "Bound" ? "ok" : label === "Lost" ? "error" : "warning" };
}

function sizeOf({ spec, status }: Claim): number {
  return parseQuantity(status?.capacity?.storage ?? spec.resources?.requests?.storage);
}

function userLinks([first, ...others]: Pod[]): VNode | undefined {
  return (
    first && (
      <span>
        <ObjectLink to={referenceTo(first)} />
        {others.length > 0 && ` and ${others.length} more`}
      </span>
    )
  );
}

export function ClaimTable({
  namespace,
  claims,
  firstStep,
}: {
  namespace?: string;
  claims: Source & { items: Claim[] };
  firstStep?: VNode;
}): VNode {
  const pods = useWatch(api.pods, { namespace });
  const usages = usePoll<{ items: Usage[] }>(api.pathOf(api.namespaceUsages, { namespace }));
  const backups = useWatch(api.backups);
  const byClaim = backupsByClaim(backups.items);
  const isUnlisted = (claim: Claim): boolean =>
    unlistedIn(backups.items, claim, byClaim.get(keyOf(claim))).length > 0;
  const protection = (claim: Claim): ReturnType<typeof protectionOf> => {
    const known = protectionOf(claim, byClaim.get(keyOf(claim)));
    return !known.time && isUnlisted(claim)
      ? { warning: { label: "Not listed", severity: "neutral" } }
      : known;
  };
  const knowsBackups = !backups.loading && !backups.error;
  const unprotected = claims.items.filter(
    (claim) => claim.spec.volumeName && !protection(claim).time && !isUnlisted(claim),
  );
  const measured = new Map(
    usages.data?.items.flatMap(({ metadata, volumes = [] }) =>
      volumes.map((one) => [`${metadata.name}/${one.name}`, one]),
    ),
  );
  const mounts = pods.items
    .filter((pod) => !isFinished(pod))
    .flatMap((pod) => claimsOf(pod).map((name) => ({ pod, name })));
  const mountsByClaim = Map.groupBy(mounts, ({ pod, name }) => `${pod.metadata.namespace}/${name}`);
  const usersOf = (claim: Claim): Pod[] => (mountsByClaim.get(keyOf(claim)) ?? []).map(({ pod }) => pod);
  const meter = (claim: Claim): VNode => {
    const { usedBytes, capacityBytes = 0, directoryBytes } = measured.get(keyOf(claim)) ?? {};
    if (directoryBytes !== undefined) return <Meter used={directoryBytes} capacity={sizeOf(claim)} />;
    // A directory on a larger file system, as with NFS, reports that of the whole.
    return (
      <span>
        <Meter used={usedBytes} capacity={capacityBytes} />
        {capacityBytes > 1.1 * sizeOf(claim) && <small class="muted">whole file system</small>}
      </span>
    );
  };
  const lastBackup = (claim: Claim): VNode => {
    const { time, warning } = protection(claim);
    return (
      <>
        <Age time={time} suffix=" ago" /> {warning && <Badge {...warning} />}
      </>
    );
  };
  return (
    <>
      {knowsBackups && unprotected.length > 0 && (
        <Notice severity="warning">
          {count(unprotected.length, "volume")} {unprotected.length > 1 ? "have" : "has"} no backup. Add local
          volumes to a schedule on <a href="#/backups">Backups</a>.
        </Notice>
      )}
      <ObjectTable
        noun="PersistentVolumeClaims"
        rows={claims.items}
        firstStep={firstStep}
        sources={
          claims.error ? [claims] : [claims, pods, usages, ...(backups.error?.code === 403 ? [] : [backups])]
        }
        showNamespace={!namespace}
        columns={[
          stateColumn(claimState),
          { title: "Size", value: sizeOf, render: (claim) => formatBytes(sizeOf(claim)) },
          {
            title: "Used",
            value: (claim) =>
              measured.get(keyOf(claim))?.directoryBytes ?? measured.get(keyOf(claim))?.usedBytes ?? -1,
            render: meter,
          },
          knowsBackups && {
            title: "Last backup",
            value: (claim) => join(" ", protection(claim).time, protection(claim).warning?.label),
            render: lastBackup,
          },
          { title: "Class", value: ({ spec }) => spec.storageClassName },
          {
            title: "Pods",
            style: "text",
            value: (claim) =>
              usersOf(claim)
                .map(({ metadata }) => metadata.name)
                .join(" "),
            render: (claim) => userLinks(usersOf(claim)),
          },
        ]}
      />
      <ReplicatedVolumes of={claims.items} />
    </>
  );
}

export default function Volumes({ namespace }: { namespace: string }): VNode {
  return (
    <Page
      title="Volumes"
      actions={<ObjectLink to={{ kind: "PersistentVolume", name: "" }}>PersistentVolumes</ObjectLink>}
    >
      <ClaimTable
        namespace={namespace}
        claims={useWatch(api.claims, { namespace })}
        firstStep={<DeployLink namespace={namespace} text="Deploy an image with a volume" />}
      />
      <DeletedVolumes namespace={namespace} />
    </Page>
  );
}
