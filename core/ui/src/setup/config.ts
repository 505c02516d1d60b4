// The keelson.yaml that the form stands for.
import { type Document, isMap, parseDocument, Scalar } from "yaml";

export interface Settings {
  /** A keelson.yaml, to which the other members are added. */
  text: string;
  name: string;
  backupPassphrase: string;
  encryptVolumes: boolean;
  /** The MAC address of the NIC that gets the static address; "" for DHCP. */
  nic: string;
  address: string;
  gateway: string;
  dns: string;
}

function words(text: string): string[] {
  return text.split(/[\s,]+/).filter(Boolean);
}

export function composeConfig({
  text,
  name,
  backupPassphrase,
  encryptVolumes,
  nic,
  address,
  gateway,
  dns,
}: Settings): string {
  const network = { interface: nic, addresses: words(address), gateway: gateway.trim(), dns: words(dns) };
  const values: [string[], string | string[]][] = [
    [["name"], name.trim()],
    [["backup", "passphrase"], backupPassphrase],
    ...Object.entries(nic ? network : {}).map(([key, value]): [string[], string | string[]] => [
      ["network", key],
      value,
    ]),
  ];
  const given: [string[], unknown][] = values.filter(([, value]) => value.length);
  if (encryptVolumes)
    given.push([["storage", "encrypt"], Object.assign(new Scalar("true"), { type: Scalar.PLAIN })]);
  if (!given.length) return text;
  // Without types, every value of the text keeps its spelling. The added ones get quotes.
  const document: Document = parseDocument(text, { schema: "failsafe" });
  if (document.errors[0]) throw new Error(`keelson.yaml: ${document.errors[0].message}`);
  if (!document.toJS()) document.contents = document.createNode({});
  if (!isMap(document.contents)) throw new Error("keelson.yaml must be a mapping.");
  for (const [path, value] of given) {
    if (path.length > 1 && !document.get(path[0])) document.set(path[0], document.createNode({}));
    document.setIn(path, value);
  }
  return document.toString({ defaultKeyType: "PLAIN", defaultStringType: "QUOTE_DOUBLE", lineWidth: 0 });
}
