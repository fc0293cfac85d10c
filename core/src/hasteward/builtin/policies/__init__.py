"""The custom resources of ``clinic.hasteward.prplanit.com``: BackupPolicy and BackupRepository.

`models` defines their fields; ``tools/crds`` generates the CustomResourceDefinitions from it. It imports
pydantic, which is slow, and so do all other modules except `kinds`.
"""
