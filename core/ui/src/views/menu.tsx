// The pages, and the menu that leads to them.
import type { FunctionComponent, VNode } from "preact";
import * as api from "../api/resources";
import { type Right, right, useRights } from "../api/rights";
import { lazy } from "../components/lazy";
import { Events } from "./events";
import { Overview } from "./overview";
import { Pods } from "./pods";
import { ResourcePage, Resources } from "./resources";
import { Workloads } from "./workloads";

interface Entry {
  path: string;
  title: string;
  view: FunctionComponent<{ namespace: string }>;
  /** Those whose objects belong to this page. The first page that matches counts. */
  kinds?: RegExp;
  /** The menu has the page only for those with this right. */
  needs?(namespace: string): Right;
}

function lists(resource: api.Resource): Entry["needs"] {
  return (namespace) => right("list", resource, { namespace });
}

function listOf(resource: api.Resource): Entry {
  return {
    path: resource.plural,
    title: `${resource.kind}s`,
    view: ({ namespace }) => <ResourcePage segments={["", resource.kind]} namespace={namespace} />,
    kinds: new RegExp(`^${resource.kind}$`),
    needs: lists(resource),
  };
}

const GROUPS: Record<string, Entry[]> = {
  "": [
    { path: "", title: "Overview", view: Overview },
    { path: "search", title: "Search", view: lazy(() => import("./search")) },
  ],
  Applications: [
    {
      path: "workloads",
      title: "Workloads",
      view: Workloads,
      kinds: /^(Deployment|(Stateful|Daemon|Replica)Set|(Cron)?Job)$/,
    },
    { path: "pods", title: "Pods", view: Pods, kinds: /^Pod$/ },
    {
      path: "network",
      title: "Network",
      view: lazy(() => import("./network")),
      kinds: /^(Ingress|Service)$/,
    },
    {
      path: "volumes",
      title: "Volumes",
      view: lazy(() => import("./volumes")),
      kinds: /^PersistentVolume(Claim)?$/,
    },
    listOf(api.configMaps),
    listOf(api.secrets),
    { path: "events", title: "Events", view: Events },
  ],
  Cluster: [
    {
      path: "nodes",
      title: "Nodes",
      view: lazy(() => import("./nodes")),
      kinds: /^Node$/,
      needs: lists(api.nodes),
    },
    {
      path: "usage",
      title: "Usage",
      view: lazy<{ namespace: string }>(() => import("./recent-usage")),
      needs: lists(api.namespaceUsages),
    },
    { path: "costs", title: "Costs", view: lazy(() => import("./costs")), needs: lists(api.costs) },
    {
      path: "backups",
      title: "Backups",
      view: lazy(() => import("./backups")),
      kinds: /^Backup$/,
      needs: lists(api.backups),
    },
    {
      path: "notifications",
      title: "Notifications",
      view: lazy(() => import("./notifications")),
      kinds: /^Notifier$/,
      needs: lists(api.notifiers),
    },
    {
      path: "settings",
      title: "Settings",
      view: lazy(() => import("./settings")),
      kinds: /^NodeConfiguration$/,
      needs: lists(api.configurations),
    },
    {
      path: "upgrade",
      title: "Upgrade",
      view: lazy(() => import("./upgrade-start")),
      needs: lists(api.upgrades),
    },
  ],
  "Any kind": [
    { path: "resources", title: "Resources", view: Resources, kinds: /./ },
    {
      path: "create",
      title: "Create",
      view: lazy(() => import("./create")),
      needs: (namespace) => ({ verb: "create", namespace }),
    },
  ],
};

/** With those that other pages lead to. */
export const PAGES: Entry[] = [
  ...Object.values(GROUPS).flat(),
  { path: "browsers", title: "Remembered browsers", view: lazy(() => import("./browsers")) },
  { path: "deploy", title: "Deploy an image", view: lazy(() => import("./deploy")) },
];

export function Menu({ segments, namespace }: { segments: string[]; namespace: string }): VNode {
  const may = useRights();
  const current =
    segments[0] === "object" ? PAGES.find(({ kinds }) => kinds?.test(segments[2] ?? ""))?.path : segments[0];
  return (
    <nav id="pages" aria-label="Pages" class="pages">
      {Object.entries(GROUPS).map(([group, entries]) => {
        const offered = entries.filter(({ needs }) => !needs || may([needs(namespace)]) !== false);
        return (
          offered.length > 0 && (
            <div key={group}>
              {group && <p>{group}</p>}
              <ul aria-label={group || undefined}>
                {offered.map(({ path, title }) => (
                  <li key={path}>
                    <a href={`#/${path}`} aria-current={path === current ? "page" : undefined}>
                      {title}
                    </a>
                  </li>
                ))}
              </ul>
            </div>
          )
        );
      })}
    </nav>
  );
}
