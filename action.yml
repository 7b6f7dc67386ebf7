# docs/guides/github_actions.md has a workflow that checks a chart in each pull request with this action.
name: Set up kactors
description: Installs kactors into the job's Python.
inputs:
  user-namespaces:
    description: >-
      Whether to lift AppArmor's restriction of user namespaces, which Ubuntu has since 24.04. Images
      need them. The setting applies to the whole runner until it restarts.
    default: "false"
runs:
  using: composite
  steps:
    - name: Permit user namespaces
      if: runner.os == 'Linux' && inputs.user-namespaces == 'true'
      shell: bash
      run: |
        setting=kernel.apparmor_restrict_unprivileged_userns
        if [ "$(sysctl -n "$setting" 2>/dev/null)" = 1 ] && ! sudo -n sysctl -w "$setting=0"; then
          echo "::warning::Images will not run: set $setting=0 on this runner."
        fi
    - name: Install kactors
      shell: bash
      run: python -m pip install "$GITHUB_ACTION_PATH"
