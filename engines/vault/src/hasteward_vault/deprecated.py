"""The modules and names that have moved since a release: rows for `hasteward.register_moves`."""

MOVED = {
    "analyse.verdict": "analyse.leadership",
    "collect": "collect.triage",
    "collect.ask": "collect.scripts",
    "heal.alone": "heal.bootstrap",
    "restore.gates": "restore.preconditions",
    "restore.kept": "restore.kept_data",
}
MERGED = {"facts.formatting": "restore.preconditions"}
MOVED_NAMES = {
    "collect.scripts": {"ask": "ask_server"},
    "evidence": {"Watched": "AutopilotPeer"},
    "facts.answers": {"parse_watched": "parse_autopilot", "said": "error_message"},
    "facts.bolt": {"Head": "MetaPage", "head": "newest_meta_page"},
    "facts.formatting": {"counted": "hasteward.counted"},
    "facts.objects": {"looks_like_ours": "has_chart_label"},
    "facts.token": {"allowed": "check_capabilities"},
    "heal.base": {
        "Base": "ClusterStep",
        "State": "ClusterState",
        "Wait": "AwaitMember",
        "state_of": "describe_member",
        "takes_part": "leads_or_follows",
    },
    "heal.bootstrap": {
        "Alone": "WritePeersFile",
        "Follow": "AwaitFollower",
        "Lead": "AwaitLeader",
        "StartAlone": "RestartSurvivor",
    },
    "plan": {"Kind": "StepKind"},
    "restore": {"as_taken": "snapshot_stream"},
    "restore.preconditions": {"Target": "RestoreTarget"},
}
