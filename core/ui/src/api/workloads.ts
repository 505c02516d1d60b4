// The lists of all kinds of workloads.
import { useWatch } from "./hooks";
import type { Snapshot } from "./informer";
import * as api from "./resources";
import type { Workload } from "./types";

/** Without `all`, only what can have failed: Jobs, and CronJobs if there is a Job. */
export function useWorkloads(namespace: string, all = true): Snapshot<Workload>[] {
  const jobs = useWatch(api.jobs, { namespace });
  return [
    useWatch(api.deployments, { namespace }, all),
    useWatch(api.statefulSets, { namespace }, all),
    useWatch(api.daemonSets, { namespace }, all),
    jobs,
    useWatch(api.cronJobs, { namespace }, all || jobs.items.length > 0),
  ];
}
