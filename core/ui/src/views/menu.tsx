// The pages, and the menu that leads to them.
import type { FunctionComponent, VNode } from "preact";
import * as api from "../api/resources";
import { type Right, right, useRights } from "../api/rights";
import { lazy, lazyPage } from "../components/lazy";
import { Events } from "./events";
import { Overview } from "./overview";

export const ResourcePage = lazyPage("ResourcePage");

interface Entry {
  path: string;
  title: string;
  view: FunctionComponent<{ namespace: string }>;
  /** Those whose objects belong to this page. The first page that matches counts. */
  kinds?: RegExp;
  /** The menu has the page only for those with one of these rights. */
  needs?(namespace: string): Right[];
}

function lists(...resources: api.Resource[]): Entry["needs"] {
  return (namespace) => resources.map((resource) => right("list", resource, { namespace }));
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
    { path: "search", title: "Search", view: lazyPage("Search") },
  ],
  Applications: [
    {
      path: "workloads",
      title: "Workloads",
      view: lazyPage("Workloads"),
      kinds: /^(Deployment|(Stateful|Daemon|Replica)Set|(Cron)?Job)$/,
      needs: lists(api.deployments, api.statefulSets, api.daemonSets, api.jobs, api.cronJobs),
    },
    { path: "pods", title: "Pods", view: lazyPage("Pods"), kinds: /^Pod$/, needs: lists(api.pods) },
    {
      path: "network",
      title: "Network",
      view: lazyPage("Network"),
      kinds: /^(Ingress|Service)$/,
      needs: lists(api.services, api.ingresses),
    },
    {
      path: "volumes",
      title: "Volumes",
      view: lazyPage("Volumes"),
      kinds: /^PersistentVolume(Claim)?$/,
      needs: lists(api.claims, api.volumes),
    },
    listOf(api.configMaps),
    listOf(api.secrets),
    { path: "events", title: "Events", view: Events, needs: lists(api.events) },
  ],
  Cluster: [
    {
      path: "nodes",
      title: "Nodes",
      view: lazyPage("Nodes"),
      kinds: /^Node$/,
      needs: lists(api.nodes),
    },
    {
      path: "usage",
      title: "Usage",
      view: lazyPage("RecentUsage"),
      needs: lists(api.namespaceUsages),
    },
    { path: "costs", title: "Costs", view: lazyPage("Costs"), needs: lists(api.costs) },
    {
      path: "backups",
      title: "Backups",
      view: lazyPage("Backups"),
      kinds: /^Backup$/,
      needs: lists(api.backups),
    },
    {
      path: "notifications",
      title: "Notifications",
      view: lazyPage("Notifications"),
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
      view: lazyPage("Upgrade"),
      needs: lists(api.upgrades),
    },
  ],
  "Any kind": [
    { path: "resources", title: "Resources", view: lazyPage("Resources"), kinds: /./ },
    {
      path: "create",
      title: "Create",
      view: lazy(() => import("./create")),
      needs: (namespace) => [{ verb: "create", namespace }],
    },
  ],
};

/** With those that other pages lead to. */
export const PAGES: Entry[] = [
  ...Object.values(GROUPS).flat(),
  { path: "browsers", title: "Remembered browsers", view: lazyPage("Browsers") },
  { path: "deploy", title: "Deploy an image", view: lazyPage("Deploy") },
];

export function Menu({ segments, namespace }: { segments: string[]; namespace: string }): VNode {
  const may = useRights();
  const current =
    segments[0] === "object" ? PAGES.find(({ kinds }) => kinds?.test(segments[2] ?? ""))?.path : segments[0];
  return (
    <nav id="pages" aria-label="Pages" class="pages">
      {Object.entries(GROUPS).map(([group, entries]) => {
        const offered = entries.filter(
          ({ needs }) => !needs || needs(namespace).some((one) => may([one]) !== false),
        );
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
