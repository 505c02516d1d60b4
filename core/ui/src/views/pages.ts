// All that the overview does not need, and that uses no large library. One file compresses better than many.
import "../main"; // see components/lazy.tsx

export { default as Chart } from "../components/chart";
export { default as Backups } from "./backups";
export { default as Browsers } from "./browsers";
export { default as Costs } from "./costs";
export { default as Deploy } from "./deploy";
export { default as Network } from "./network";
export { default as Nodes } from "./nodes";
export { default as Notifications } from "./notifications";
export { Pods } from "./pods";
export { default as RecentUsage } from "./recent-usage";
export { ResourcePage, Resources } from "./resources";
export { default as Search } from "./search";
export { default as Upgrade } from "./upgrade-start";
export { default as Volumes } from "./volumes";
export { Workloads } from "./workloads";
