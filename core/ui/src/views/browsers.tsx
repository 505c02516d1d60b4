// The browsers that can log in without a link.
import type { VNode } from "preact";
import { useState } from "preact/hooks";
import { loadKey } from "../api/browser-key";
import { requestJson } from "../api/client";
import { useLoad } from "../api/hooks";
import { BROWSERS_PATH, revokeBrowser } from "../api/session";
import { Badge, Page } from "../components/basics";
import { Action, Confirm } from "../components/dialog";
import { Table, timeColumn } from "../components/table";
import { formatTime, join } from "../model/format";

type Browser = Record<
  "id" | "user" | "userAgent" | "address" | "creationTimestamp" | "expirationTimestamp",
  string
>;

/** Each also claims to be those after it. */
const PRODUCTS = { Edg: "Edge", Firefox: "Firefox", Chrome: "Chrome", Safari: "Safari" };
const SYSTEMS = ["Android", "iPhone", "iPad", "Windows", "Mac", "Linux"];

function nameOf({ userAgent }: Browser): string {
  const product = Object.entries(PRODUCTS).find(([word]) => userAgent.includes(word))?.[1];
  return product
    ? join(
        " on ",
        product,
        SYSTEMS.find((word) => userAgent.includes(word)),
      )
    : userAgent;
}

export default function Browsers(): VNode {
  const [round, setRound] = useState(0);
  const own = useLoad("", loadKey).data?.id;
  const list = useLoad(String(round), (signal) =>
    requestJson<{ items: Browser[] }>(BROWSERS_PATH, { signal }),
  );
  return (
    <Page title="Remembered browsers">
      <p class="muted">
        These log in without a link, until they expire or their user's credential ends. The console offers to
        remember a browser when you open a login link.
      </p>
      <Table<Browser>
        noun="remembered browsers"
        rows={(list.data?.items ?? []).toSorted((a, b) =>
          b.creationTimestamp.localeCompare(a.creationTimestamp),
        )}
        rowKey={({ id }) => id}
        sources={[list]}
        columns={[
          {
            title: "Browser",
            style: "text",
            value: nameOf,
            render: (browser) => (
              <span title={browser.userAgent}>
                {nameOf(browser)} {browser.id === own && <Badge label="This browser" severity="ok" />}
              </span>
            ),
          },
          { title: "User", style: "text", value: ({ user }) => user },
          { title: "First address", value: ({ address }) => address },
          timeColumn("Age", ({ creationTimestamp }) => creationTimestamp),
          { title: "Expires", value: ({ expirationTimestamp }) => formatTime(expirationTimestamp) },
          {
            title: "Actions",
            style: "number",
            value: () => undefined,
            render: (browser) => (
              <Action label="Revoke" title={`Revoke ${nameOf(browser)}?`} needs={[]}>
                <Confirm
                  verb="Revoke"
                  destructive
                  run={() => revokeBrowser(browser.id).then(() => setRound(round + 1))}
                >
                  <p>Its sessions end at once. It needs a new login link to come back.</p>
                </Confirm>
              </Action>
            ),
          },
        ]}
      />
    </Page>
  );
}
