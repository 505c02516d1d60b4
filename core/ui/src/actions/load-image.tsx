// Loads an image archive into nodes, as `keelson image load` does.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { requestJson, toApiError } from "../api/client";
import { useWatch } from "../api/hooks";
import { nodes, pathOf } from "../api/resources";
import { Notice, Select } from "../components/basics";
import { Confirm } from "../components/dialog";
import { FileField } from "../components/fields";
import { Progress } from "../components/progress";
import { HOUR_MS } from "../model/format";

export default function LoadImage(): VNode {
  const names = useWatch(nodes).items.map(({ metadata }) => metadata.name);
  const [chosen, setChosen] = useState("");
  const [file, setFile] = useState<File>();
  const [current, setCurrent] = useState("");
  const [loaded, setLoaded] = useState<string[]>([]);
  const load = async (signal: AbortSignal): Promise<void> => {
    const failures: string[] = [];
    setLoaded([]);
    for (const name of chosen ? [chosen] : names) {
      setCurrent(name);
      await requestJson<{ name: string }>(`${pathOf(nodes, { name })}/proxy/images/load`, {
        method: "POST",
        body: file,
        signal,
        timeoutMs: HOUR_MS,
      }).then(
        (image) => setLoaded((lines) => [...lines, `${name} has ${image.name}`]),
        (error) => failures.push(`${name}: ${toApiError(error).message}`),
      );
    }
    setCurrent("");
    if (failures.length) throw new Error(failures.join("\n"));
  };
  return (
    <Confirm verb="Load" staysOpen disabled={!names.length} run={load}>
      <FileField label="Archive, as from docker save" required onChange={([one]) => setFile(one)} />
      <Select label="Into" value={chosen} options={[["", "All nodes"], ...names]} onChange={setChosen} />
      {loaded.length > 0 && <Notice severity="ok">{loaded.join("\n")}</Notice>}
      {current && <Progress text={`Uploading to ${current}…`} />}
    </Confirm>
  );
}
