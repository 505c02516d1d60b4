// The summary of a VolumeJob.
import type { VNode } from "preact";
import type { VolumeJob } from "../api/machine-types";
import { backups, claims, nodes } from "../api/resources";
import { Badge, Facts, ObjectLink } from "../components/basics";
import { jobState, pointText } from "../model/backups";
import { formatTime } from "../model/format";

export function VolumeJobSummary({ object }: { object: VolumeJob }): VNode {
  const { spec, status } = object;
  const backup = spec.backupName ?? spec.restore?.backupName;
  const point = spec.point ?? status?.point;
  return (
    <Facts
      facts={{
        Status: <Badge {...jobState(object)} />,
        Message: status?.message,
        Type: spec.type,
        Node: <ObjectLink to={{ ...nodes, name: spec.nodeName }} />,
        Claim: spec.claim && (
          <ObjectLink to={{ ...claims, ...spec.claim }}>
            {spec.claim.namespace}/{spec.claim.name}
          </ObjectLink>
        ),
        Backup: backup && <ObjectLink to={{ ...backups, name: backup }} />,
        Run: spec.time && formatTime(spec.time),
        "Last success": spec.time && status?.time && formatTime(status.time),
        Point: point && pointText(point),
      }}
    />
  );
}
