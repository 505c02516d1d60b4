/*
 * Functions that have no effect on the simulated machine. Each returns 0 (success, false or NULL),
 * whatever its arguments are. Their headers are left out, so that one definition serves them all.
 */
#define INERT(name) long name(void) __attribute__((alias("nothing")))

static long nothing(void)
{
    return 0;
}

/* Owners, locks, space, priorities and confinement */
INERT(fchown);
INERT(fchmod);
INERT(flock);
INERT(lockf);
INERT(fallocate);
INERT(posix_fadvise);
INERT(setpriority);
INERT(sigprocmask);
INERT(signal);
INERT(confine_apply);
INERT(landlock_is_available);
INERT(file_reserve_spare);
INERT(mem_wipe);

/* The kernel's settings and mounts that hold no data */
INERT(early_mounts);
INERT(early_limits);
INERT(early_hurry);
INERT(early_loopback_up);
INERT(confine_set_limits);
INERT(early_cgroup);
INERT(early_cgroup_weight);
INERT(early_host_name);
INERT(early_open_kmsg);
INERT(power_catch_requests);
INERT(boot_guard_stop_detectors);
INERT(machine_entropy_add);
INERT(mount_clone);
INERT(mount_set);
INERT(mount_attach);
INERT(host_paths_mount);
INERT(host_paths_set_resolv_conf);
INERT(host_quota_begin);
INERT(host_quota_lift);
INERT(storage_names_write);
INERT(system_image_protect_root);
INERT(disks_clear_immutable);
INERT(disks_discard_free_space);
INERT(disks_set_read_only);
INERT(unmount_volumes);
INERT(unmount_iscsi_disks);

/* The list of all settings in a status, which would double the time of a run */
INERT(config_merge_effective);

/* What `node` runs beside the kubelet and the machine agent */
INERT(api_client_serve_loopback);
INERT(api_client_keep_reverse_tunnel);
INERT(api_client_behind_nat);
INERT(api_client_credentials);
INERT(api_client_free);
INERT(identity_addresses_changed);
INERT(certificate_report_start);
INERT(certificate_report_update);
INERT(certificate_report_done);
INERT(nat_report_start);
INERT(nat_report_done);
INERT(offline_open);
INERT(proxy_new);
INERT(proxy_slices);
INERT(proxy_delegates_dns);
INERT(ingress_feed_new);
INERT(bgp_speaker_demand);
INERT(bgp_node_routes_new);
INERT(bgp_node_routes_set_own);
INERT(route_watch_open);
INERT(route_watch_close);
INERT(if_nametoindex);

/* Devices and the network */
INERT(machine_cards_up);
INERT(operation_hardware);
INERT(operation_faults);
INERT(operation_restore);
INERT(operation_reinstall);
INERT(machine_hold);
INERT(machine_find_overlap);
INERT(modules_create_static_nodes);
INERT(modules_is_loaded);
INERT(unbound_devices_explain);
INERT(modules_list_in_use);
INERT(device_access_update);
INERT(kernel_settings_apply);
INERT(kernel_settings_note_early_modules);
INERT(setup_trim);
INERT(disk_search_settle);
INERT(disk_search_resolve);
INERT(setup_nocloud_find);
