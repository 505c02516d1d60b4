/* The commands of core/cmd/cli. commands.c describes each. */
#ifndef CLI_COMMANDS_H
#define CLI_COMMANDS_H

#include "cmd/cli/cli.h"

extern const struct cli_command cli_commands[]; /* ended by a NULL word */
extern const char cli_cluster_flags_help[];

int config_new_main(int argc, char **argv);
int config_put_main(int argc, char **argv);
int config_validate_main(int argc, char **argv);
int token_create_main(int argc, char **argv);
int token_list_main(int argc, char **argv);
int token_delete_main(int argc, char **argv);
int access_issue_main(int argc, char **argv);
int access_renew_main(int argc, char **argv);
int access_list_main(int argc, char **argv);
int access_revoke_main(int argc, char **argv);
int access_prepare_recovery_main(int argc, char **argv);
int access_recover_main(int argc, char **argv);
int dev_up_main(int argc, char **argv);
int dev_stop_main(int argc, char **argv);
int dev_down_main(int argc, char **argv);
int dev_list_main(int argc, char **argv);
int health_main(int argc, char **argv);
int acknowledge_main(int argc, char **argv);
int ui_main(int argc, char **argv);
int logs_main(int argc, char **argv);
int support_bundle_main(int argc, char **argv);
int rescue_config_main(int argc, char **argv);
int rescue_revert_main(int argc, char **argv);
int rescue_unlock_main(int argc, char **argv);
int firewall_confirm_main(int argc, char **argv);
int reboot_main(int argc, char **argv);
int shutdown_main(int argc, char **argv);
int reset_main(int argc, char **argv);
int upgrade_check_main(int argc, char **argv);
int upgrade_start_main(int argc, char **argv);
int upgrade_status_main(int argc, char **argv);
int upgrade_pause_main(int argc, char **argv);
int upgrade_resume_main(int argc, char **argv);
int upgrade_cancel_main(int argc, char **argv);
int upgrade_rollback_main(int argc, char **argv);
int backup_main(int argc, char **argv);
int restore_main(int argc, char **argv);
int objects_list_main(int argc, char **argv);
int objects_restore_main(int argc, char **argv);
int image_load_main(int argc, char **argv);
int image_list_main(int argc, char **argv);
int image_remove_main(int argc, char **argv);
int disk_usage_main(int argc, char **argv);
int files_list_main(int argc, char **argv);
int files_copy_main(int argc, char **argv);
int files_remove_main(int argc, char **argv);
int volume_export_main(int argc, char **argv);
int volume_import_main(int argc, char **argv);
int volume_undelete_main(int argc, char **argv);
int volume_purge_main(int argc, char **argv);
int volume_promote_main(int argc, char **argv);
int volume_points_main(int argc, char **argv);
int volume_restore_main(int argc, char **argv);
int pcap_main(int argc, char **argv);
int container_wait_main(int argc, char **argv);
int uninstall_main(int argc, char **argv);

#endif
