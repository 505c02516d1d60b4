// Where a problem of the overview is fixed, or its cause is found.
import { objectHref } from "../router";
import type { Problem } from "./problems";

/** The first rule that matches "KIND LABEL" applies. Its place is a page or a tab; without one, its text is a command. */
const RULES: [pattern: RegExp, text: string, place?: string][] = [
  [/^Backup No claim/, "Change its volume settings", "details"],
  [/^Backup (No|Old) /, "Take a backup", "#/backups"],
  [/^Backup (Volume|Repository|Verification)/, "See its volumes", "details"],
  [/^Backup /, "Edit the Backup", "yaml"],
  [/^VolumeRestore /, "See the restore", "details"],
  [/^Replicated/, "See the volumes", "#/volumes"],
  [/^Node (DiskWarning|IOErrors|FileSystem)/, "See the hardware", "hardware"],
  [/^Node Disk/, "See what fills it", "disk"],
  [/^Node (Mixed versions|Release)|^Upgrade /, "Go to upgrades", "#/upgrade"],
  [/^Node No nodes/, "Add a node", "#/nodes"],
  [/^Node Cordoned/, "Uncordon it", "details"],
  [/^Node Certificate/, "See its requests", "#/object/certificates.k8s.io/CertificateSigningRequest"],
  [/^Node Overheating/, "See the hardware", "hardware"],
  [/^Node (Data|Existing) disk/, "See its storage", "storage"],
  [/^Node (\w+Pressure|No room)/, "See its pods", "details"],
  [/^Node (No recovery|Setting|Clock)/, "Configure it", "#/settings"],
  [/^Node Configuration/, "See the configurations", "#/object/machine.keelson.dev/NodeConfiguration"],
  [/^Node NotReady/, "See its events", "details"],
  [/^Node (Host feature|Pod network)/, "See its conditions", "details"],
  [/^Member |^Node Not a member/, "See the nodes", "#/nodes"],
  [/^NodeConfiguration Configuration change/, "See its progress", "details"],
  [/^NodeConfiguration /, "Edit it", "yaml"],
  [/^KeyRotation /, "See the rotations", "details"],
  [/^ClientCertificate /, "keelson access renew"],
  [/^PersistentVolumeClaim Volume/, "Raise its size", "yaml"],
  [/^Deployment Rollout/, "Roll it back", "details"],
  [/^Ingress /, "See its routes", "details"],
  [/^CronJob /, "See its Jobs", "details"],
  [/^Node |^Job Failed|^Pod (Init:)?(Crash|Restarting|Error|OOM)/, "Read the log", "logs"],
  [/ Not ready$/, "See its pods", "details"],
];

export function remedyOf({ object: application, cause: object = application, label }: Problem): {
  text: string;
  href?: string;
} {
  const [, text, place] = RULES.find(([pattern]) => pattern.test(`${object.kind} ${label}`)) ?? [
    null,
    "See its events",
    "details",
  ];
  return { text, href: place && (place.startsWith("#") ? place : objectHref(object, place)) };
}
