name: Set up
description: Adds what .ci/run needs to a privileged golang container, and restores Go's caches.
inputs:
  cache:
    description: The name of the cache. Jobs that compile the same code should share one.
    required: true
runs:
  using: composite
  steps:
    - shell: bash
      run: |
        git config --global --add safe.directory "$GITHUB_WORKSPACE"
        apt-get update -qq
        DEBIAN_FRONTEND=noninteractive apt-get install -yqq --no-install-recommends bzip2 python3 zip zstd
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
        generate-run-shell: false
        micromamba-binary-path: /usr/local/bin/micromamba
    - name: Install Node.js
      shell: bash
      run: sh deploy/package/nodejs.sh "$(dpkg --print-architecture)" /
    - name: Delegate the container's cgroup
      shell: bash
      run: sh .github/actions/setup/delegate-cgroup.sh
    - name: Allow unprivileged user namespaces, which Ubuntu restricts
      shell: bash
      run: |
        setting=/proc/sys/kernel/apparmor_restrict_unprivileged_userns
        if [ -e $setting ]; then echo 0 >$setting; fi
    - uses: actions/cache@v6
      with:
        path: |
          /go/pkg/mod
          ~/.cache/go-build
        key: go-${{ inputs.cache }}-${{ hashFiles('**/go.sum') }}
        restore-keys: go-${{ inputs.cache }}-
