import "../views/pages"; // see components/lazy.tsx
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { createJoinConfig } from "../api/join";
import { Notice, Select } from "../components/basics";
import { Confirm } from "../components/dialog";
import { download } from "../components/download";
import { TextField } from "../components/fields";

export default function AddNode(): VNode {
  const [role, setRole] = useState("worker");
  const [name, setName] = useState("");
  const [passphrase, setPassphrase] = useState("");
  const [config, setConfig] = useState("");
  const create = async (): Promise<void> => setConfig(await createJoinConfig(role, name, passphrase));
  return (
    <Confirm verb="Create token" staysOpen run={create}>
      {config ? (
        <>
          <pre class="code">{config}</pre>
          <button type="button" onClick={() => download("keelson.yaml", config)}>
            Download keelson.yaml
          </button>
          <p>
            For an appliance, paste it into the installer's setup page, or copy it to the boot partition. On a
            Linux host, save it as <code>/etc/keelson/keelson.yaml</code> and start the service.
          </p>
        </>
      ) : (
        <>
          <p>
            This creates a bootstrap token that is valid for a day, and the file with which a machine joins.
          </p>
          <Select
            label="Role"
            value={role}
            options={[
              ["worker", "Worker"],
              ["control-plane", "Control plane"],
            ]}
            onChange={setRole}
          />
          <TextField
            label="Name (optional)"
            format={[
              "[a-z0-9]([a-z0-9.\\-]{0,61}[a-z0-9])?",
              "Use up to 63 lower-case letters, digits, dots and hyphens, with a letter or digit at each end.",
            ]}
            value={name}
            onChange={setName}
          />
          {role !== "worker" && (
            <TextField
              label="Backup passphrase, if the cluster has one"
              placeholder="From backup-passphrase.txt"
              secret
              value={passphrase}
              onChange={setPassphrase}
            />
          )}
        </>
      )}
      {role !== "worker" && (
        <Notice severity="warning">
          Whoever has this token can get the CA key. Add the cluster-wide settings of the other control plane
          nodes to the file.
        </Notice>
      )}
    </Confirm>
  );
}
