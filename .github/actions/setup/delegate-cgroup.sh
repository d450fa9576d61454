#!/bin/sh
# Lets all tests in a privileged container create cgroups. In cgroup v2, only a cgroup without processes can enable
# controllers for its children. A process in a child named rubato-self creates its cgroups beside that child.
set -eu
cd /sys/fs/cgroup
mkdir -p rubato-self
pids=$(cat cgroup.procs)
for pid in $pids; do
	echo "$pid" 2>/dev/null >rubato-self/cgroup.procs || [ ! -d "/proc/$pid" ]
done
echo '+memory +pids +cpu' >cgroup.subtree_control
