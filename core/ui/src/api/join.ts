// A bootstrap token and the keelson.yaml that joins with it, as from `keelson token create`.
import { parse, stringify } from "yaml";
import { checkPassphrase, WrongPassphrase } from "../model/backup-file";
import { readPublicKey } from "../model/certificate";
import { DAY_MS } from "../model/format";
import { now, request, requestJson, toApiError } from "./client";
import { backups, endpointSlices, pathOf, secrets } from "./resources";
import type { EndpointSlice } from "./types";

const ALPHABET = "0123456789abcdefghijklmnopqrstuvwxyz";
/** JOIN_ENDPOINTS, the limit of `join.endpoints`. */
const MAX_ENDPOINTS = 8;

function randomText(length: number): string {
  let text = "";
  while (text.length < length)
    for (const byte of crypto.getRandomValues(new Uint8Array(1))) text += ALPHABET.charAt(byte % 64);
  return text;
}

/** Not this page's address, which may be that of a tunnel. */
async function describeCluster(): Promise<{ endpoints?: string[]; ca_hash: string }> {
  const [info, slice] = await Promise.all([
    requestJson<{ data: { kubeconfig: string } }>("/api/v1/namespaces/kube-public/configmaps/cluster-info"),
    requestJson<EndpointSlice>(pathOf(endpointSlices, { namespace: "default", name: "kubernetes" })),
  ]);
  const cluster: { server: string; "certificate-authority-data": string } = parse(info.data.kubeconfig)
    .clusters[0].cluster;
  const publicKeyInfo = readPublicKey(atob(cluster["certificate-authority-data"]));
  const digest = new Uint8Array(await crypto.subtle.digest("SHA-256", publicKeyInfo.slice()));
  const servers = (slice.endpoints ?? []).map(
    ({ addresses: [ip = ""] }) => `${ip.includes(":") ? `[${ip}]` : ip}:${slice.ports?.[0]?.port}`,
  );
  const endpoints = [...new Set([cluster.server.replace("https://", ""), ...servers])].filter(
    (one) => !/^(localhost:|127\.|\[::1\])/.test(one),
  );
  return {
    endpoints: endpoints.length ? endpoints.slice(0, MAX_ENDPOINTS) : undefined,
    ca_hash: `sha256:${[...digest].map((byte) => byte.toString(16).padStart(2, "0")).join("")}`,
  };
}

/** With a mistyped one, the new node would write backups that nobody can open. */
async function checkBackupPassphrase(passphrase: string): Promise<void> {
  try {
    await checkPassphrase(await request(`${pathOf(backups, { name: "now" })}/content`), passphrase);
  } catch (error) {
    if (error instanceof WrongPassphrase) throw new Error("That is not the cluster's backup passphrase.");
    if (!toApiError(error).requiresPlain) throw error;
    throw new Error("The control plane node that serves this console has no backup passphrase.");
  }
}

/** role: "worker" or "control-plane". A worker never gets the backup passphrase, which may be "". */
export async function createJoinConfig(role: string, name: string, passphrase: string): Promise<string> {
  const backup = role !== "worker" && passphrase.trim() ? { passphrase: passphrase.trim() } : undefined;
  if (backup) await checkBackupPassphrase(backup.passphrase);
  const cluster = await describeCluster();
  const [id, secret] = [randomText(6), randomText(16)];
  await request(pathOf(secrets, { namespace: "kube-system" }), {
    method: "POST",
    body: {
      metadata: { name: `bootstrap-token-${id}` },
      type: "bootstrap.kubernetes.io/token",
      stringData: {
        "token-id": id,
        "token-secret": secret,
        "usage-bootstrap-authentication": "true",
        "usage-bootstrap-signing": "true",
        "auth-extra-groups": `system:bootstrappers:${role === "worker" ? "kubeadm:default-node-token" : "keelson:control-plane"}`,
        description: "Created in the web console",
        expiration: `${new Date(now() + DAY_MS).toISOString().slice(0, 19)}Z`,
      },
    },
  });
  const config = { name: name || undefined, join: { role, token: `${id}.${secret}`, ...cluster }, backup };
  return stringify(config, { defaultKeyType: "PLAIN", defaultStringType: "QUOTE_DOUBLE", lineWidth: 0 });
}
