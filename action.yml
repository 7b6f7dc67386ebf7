# docs/guides/github_actions.md has a workflow that checks a repository in each pull request with this action.
name: Set up kactors
description: Installs kactors into the job's Python, and can check the applications of a repository.
inputs:
  user-namespaces:
    description: >-
      Whether to lift AppArmor's restriction of user namespaces, which Ubuntu has since 24.04. Images
      need them. The setting applies to the whole runner until it restarts.
    default: "false"
  check:
    description: >-
      A folder whose applications are checked with `kactors run FOLDER --all`. Without it, the action
      only installs kactors.
    default: ""
  from:
    description: >-
      The Git revision with which the applications are compared. It is fetched from origin if the
      checkout lacks it. If it is empty, all applications are checked.
    default: ${{ github.event.pull_request.base.sha || github.event.merge_group.base_sha }}
  arguments:
    description: Further options of `kactors run`, separated by white space. Quotes have no meaning.
    default: --fail-on mistake --no-fixes
outputs:
  sarif:
    description: The file with the findings for code scanning; empty if there is none.
    value: ${{ steps.check.outputs.sarif }}
  markdown:
    description: The file with the summary, which fits into a comment; empty if there is none.
    value: ${{ steps.check.outputs.markdown }}
  json:
    description: The file with the result as JSON; empty if there is none.
    value: ${{ steps.check.outputs.json }}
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
    - name: Check the applications
      id: check
      if: inputs.check != ''
      shell: bash
      # As variables, so that the name of a branch cannot become a part of the script.
      env:
        ROOT: ${{ inputs.check }}
        BASE: ${{ inputs.from }}
        ARGUMENTS: ${{ inputs.arguments }}
      run: |
        results=$(mktemp -d "$RUNNER_TEMP/kactors.XXXXXX") status=0
        options=(--markdown "$results/kactors.markdown" --sarif "$results/kactors.sarif" --json "$results/kactors.json")
        if [ -n "$BASE" ]; then
          if ! git -C "$ROOT" rev-parse --quiet --verify --end-of-options "$BASE^{commit}" > /dev/null; then
            depth=
            if [ "$(git -C "$ROOT" rev-parse --is-shallow-repository)" = true ]; then depth=--depth=1; fi
            git -C "$ROOT" fetch --quiet --no-tags $depth -- origin "${BASE#origin/}"
            BASE=$(git -C "$ROOT" rev-parse FETCH_HEAD)
          fi
          options+=("--from=$BASE")
        fi
        set -f  # a * belongs to an id
        kactors run --all "${options[@]}" $ARGUMENTS -- "$ROOT" || status=$?
        for name in markdown sarif json; do
          if [ -s "$results/kactors.$name" ]; then echo "$name=$results/kactors.$name" >> "$GITHUB_OUTPUT"; fi
        done
        if [ -s "$results/kactors.markdown" ]; then cat "$results/kactors.markdown" >> "$GITHUB_STEP_SUMMARY"; fi
        exit "$status"
