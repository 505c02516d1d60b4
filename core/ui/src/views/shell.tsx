// What surrounds every page: navigation, the namespace, the user, and the state of the connection.
import type { VNode } from "preact";
import { useErrorBoundary, useLayoutEffect, useRef, useState } from "preact/hooks";
import { outage, useHealthChecks } from "../api/health";
import { useLoad, useNow, useTask, useWatch } from "../api/hooks";
import { namespaces } from "../api/resources";
import { currentUser, logOut, rememberBrowser, rememberOffer } from "../api/session";
import { Age, Failure, Notice, Page, Select } from "../components/basics";
import { Brand } from "../components/brand";
import { Action, Confirm } from "../components/dialog";
import { drafts, dropDraft } from "../model/drafts";
import { href, objectHref, route, selectedNamespace } from "../router";
import { useStore } from "../store";
import { Menu, PAGES, ResourcePage } from "./menu";

function NamespacePicker(): VNode {
  const selected = useStore(selectedNamespace);
  const list = useWatch(namespaces);
  if (list.error?.code === 403)
    return (
      <label>
        Namespace
        <input
          defaultValue={selected}
          placeholder="All namespaces"
          pattern="[a-z0-9\-]*"
          title="Lower-case letters, digits and hyphens"
          autocapitalize="off"
          onChange={({ currentTarget: input }) =>
            input.reportValidity() && selectedNamespace.set(input.value)
          }
        />
      </label>
    );
  const names = [...new Set([selected, ...list.items.map(({ metadata }) => metadata.name)])]
    .filter(Boolean)
    .sort();
  return (
    <Select
      label="Namespace"
      value={selected}
      options={[["", "All namespaces"], ...names]}
      onChange={(name) => selectedNamespace.set(name)}
    />
  );
}

function OutageBanner(): VNode | null {
  useHealthChecks();
  const current = useStore(outage);
  if (!current) return null;
  return (
    <div class="banner">
      <Notice severity="error">
        <strong>{current.title}</strong>{" "}
        <span aria-live="off">
          for at least <Age time={current.since} />
        </span>
        . What this page shows may be out of date.
        <p>{current.detail}</p>
      </Notice>
    </div>
  );
}

/** A draft can be discarded here, because its object may no longer exist. */
function OtherDrafts({ segments }: { segments: string[] }): VNode {
  const others = [...useStore(drafts)].filter(
    ([, { object }]) => objectHref(object, "yaml") !== href(...segments),
  );
  return (
    <>
      {others.map(([path, { object }]) => (
        <div key={path} class="controls">
          <a href={objectHref(object, "yaml")}>{`Unsaved changes to ${object.kind} ${object.name}`}</a>
          <Action label="Discard" needs={[]} title={`Discard your changes to ${object.name}?`}>
            <Confirm verb="Discard" destructive run={async () => dropDraft(path)} />
          </Action>
        </div>
      ))}
    </>
  );
}

function RememberOffer(): VNode | null {
  const [until, endsMs] = useStore(rememberOffer).split(" ");
  const task = useTask();
  useNow();
  if (!until || Date.now() > Number(endsMs)) return null;
  return (
    <div class="card controls offer">
      <p>Stay logged in on this browser until {until.slice(0, 10)}? Do so only on a device of your own.</p>
      <button
        type="button"
        class="primary"
        aria-disabled={task.busy}
        onClick={() => task.run(rememberBrowser)}
      >
        Remember this browser
      </button>
      <button type="button" onClick={() => rememberOffer.set("")}>
        Not now
      </button>
      <Failure error={task.error} />
    </div>
  );
}

function Content({ segments }: { segments: string[] }): VNode {
  const namespace = useStore(selectedNamespace);
  const [error] = useErrorBoundary(reportError);
  if (error)
    return (
      <Page title="This page failed">
        <Notice severity="error">{String(error)}</Notice>
      </Page>
    );
  if (segments[0] === "object") return <ResourcePage segments={segments.slice(1)} namespace={namespace} />;
  const View = PAGES.find(({ path }) => path === segments[0])?.view;
  return View ? <View namespace={namespace} /> : <Page title="No such page" />;
}

export function Shell(): VNode {
  const segments = useStore(route);
  const user = useLoad("", currentUser);
  const main = useRef<HTMLElement>(null);
  const page = segments.slice(0, 5).join("/"); // without an object's tab
  const namespace = useStore(selectedNamespace);
  const [unfolded, setUnfolded] = useState(false);
  const shown = useRef(page);
  useLayoutEffect(() => {
    if (shown.current === page) return;
    shown.current = page;
    setUnfolded(false);
    main.current?.focus();
    scrollTo(0, 0);
  }, [page]);
  return (
    <div class={unfolded ? "shell unfolded" : "shell"}>
      <header>
        <button type="button" class="skip" onClick={() => main.current?.focus()}>
          Skip to content
        </button>
        <Brand />
        <button
          type="button"
          class="fold"
          aria-controls="pages"
          aria-expanded={unfolded}
          onClick={() => setUnfolded(!unfolded)}
        >
          Menu
        </button>
        <Menu segments={segments} namespace={namespace} />
        <div class="scope">
          <NamespacePicker />
        </div>
        <div class="user">
          <span title={user.data}>{user.data}</span>
          <a href="#/browsers">Browsers</a>
          <button type="button" onClick={logOut}>
            Log out
          </button>
        </div>
      </header>
      <main ref={main} tabIndex={-1}>
        <OutageBanner />
        <RememberOffer />
        <OtherDrafts segments={segments} />
        <Content key={page} segments={segments} />
      </main>
    </div>
  );
}
