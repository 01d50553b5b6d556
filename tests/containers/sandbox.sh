#!/bin/bash
# sandbox.sh NAME ROOT [FOLDER...]: runs the sandbox that sandbox.py describes, until standard input is closed.
# Prints the process id of the sandbox's init process once it is ready.
set -euo pipefail

supervise() {
    groups=()
    trap remove_cgroups EXIT
    # Each cgroup is a child of the caller's, so that the caller's limits apply to the sandbox too.
    while IFS=: read -r _ controllers path; do
        hierarchy=/sys/fs/cgroup/${controllers:-unified}
        [ -d "$hierarchy" ] || continue
        group=$hierarchy${path%/}/$1
        mkdir "$group"
        groups+=("$group")
        if [ -e "$group/cpuset.cpus" ]; then
            for file in cpuset.cpus cpuset.mems; do cat "$group/../$file" >"$group/$file"; done
        fi
        # By default, all processes of the sandbox together would get the CPU share of a single process.
        if [ -e "$group/cpu.shares" ]; then echo $((6 * 1024)) >"$group/cpu.shares"; fi
    done </proc/self/cgroup
    (
        for group in "${groups[@]}"; do echo $BASHPID >"$group/cgroup.procs"; done
        exec unshare --net --mount --propagation private --pid --uts --ipc --cgroup --fork --kill-child \
            bash "$0" --init "$@"
    )
}

# A cgroup stays busy for a moment after its processes have been killed.
remove_cgroups() {
    for group in "${groups[@]}"; do
        for _ in $(seq 300); do
            if find "$group" -depth -type d -exec rmdir {} + 2>/dev/null; then break; fi
            sleep 0.1
        done
    done
}

# Writes go to memory, so ROOT stays as it is and no files are left behind. The mount over /mnt is private.
mount_root() {
    exec 3<"$1"
    mount -t tmpfs tmpfs /mnt
    mkdir /mnt/{upper,work,root}
    mount -t overlay -o lowerdir=/proc/self/fd/3,upperdir=/mnt/upper,workdir=/mnt/work overlay /mnt/root
    exec 3<&-
    cd /mnt/root
    mkdir state old
    for folder in run state; do mount -t tmpfs -o mode=755 tmpfs $folder; done
}

mount_devices() {
    mount -t tmpfs -o mode=755 tmpfs dev
    for device in null zero full random urandom tty; do cp -a /dev/$device dev/; done
    mkdir dev/{pts,shm}
    mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
    ln -s pts/ptmx dev/ptmx
    ln -s /proc/self/fd dev/fd
}

# Kernel settings are read-only, except for net.*, which belongs to the sandbox's own network namespace.
mount_kernel() {
    mount -t proc proc proc
    mount --bind proc/sys/net proc/sys/net
    mount --rbind proc/sys proc/sys
    mount -o remount,bind,ro proc/sys
    mount -t sysfs -o ro sysfs sys
    mount -t tmpfs -o mode=755 tmpfs sys/fs/cgroup
    # In the cgroup namespace, the sandbox's cgroup is the root of each hierarchy.
    while IFS=: read -r _ controllers _; do
        case $controllers in "" | name=*) continue ;; esac
        mkdir "sys/fs/cgroup/$controllers"
        mount -t cgroup -o "$controllers" cgroup "sys/fs/cgroup/$controllers"
    done </proc/self/cgroup
}

init() {
    read -r outer_pid _ </proc/self/stat # /proc is still the machine's.
    # The folders are opened first, because they may lie below /mnt.
    declare -A shared
    for folder in "${@:3}"; do
        exec {descriptor}<"$folder"
        shared[$folder]=$descriptor
    done
    mount_root "$2"
    mount_devices
    mount_kernel
    for folder in "${!shared[@]}"; do
        descriptor=${shared[$folder]}
        mkdir -p ".$folder"
        mount --no-canonicalize --bind "/proc/self/fd/$descriptor" "$PWD$folder"
        mount -o remount,bind,ro "$PWD$folder"
        exec {descriptor}<&-
    done
    echo "nameserver 127.0.0.1" >etc/resolv.conf
    echo "127.0.0.1 localhost sandbox" >etc/hosts

    pivot_root . old
    cd /
    hash -r
    umount --lazy /old
    mount --make-rshared /
    hostname sandbox
    ip link set lo up
    echo "$outer_pid"
    # When process 1 exits, the kernel kills all other processes and removes the mounts and the network.
    exec tini -- cat >/dev/null
}

if [ "$1" = --init ]; then init "${@:2}"; else supervise "$@"; fi
