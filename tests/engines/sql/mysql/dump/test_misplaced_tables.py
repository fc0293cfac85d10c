"""Whose a table in the schema `mysql` is; without a server."""

from __future__ import annotations

from hasteward_sql.mysql.dump.misplaced_tables import is_of_user


def test_the_tables_of_servers_tools_and_providers_are_not_a_users() -> None:
    names = """
        global_priv host gtid_slave_pos_RocksDB wsrep_streaming_log spider_xa_member ndb_apply_status
        audit_log_filter compression_dictionary_cols backup_history_old firewall_whitelist
        innodb_table_stats_backup57 user_bak_20240131 general_log_backup slow_log_template #sql-1a_2
        rds_heartbeat2 ro_replica_status relay_log_md_table aurora_s3_load_history heartbeat system_user
        cloudsql_replica_index __firewall_rules__ az_replica_information ha_health_check concurrency_control
    """

    assert list(filter(is_of_user, names.split())) == []


def test_names_that_only_begin_like_a_servers_are_a_users() -> None:
    names = ["orders", "users", "user_profile", "events", "hosts", "backup_jobs", "help_desk", "db_version"]

    assert list(filter(is_of_user, names)) == names
