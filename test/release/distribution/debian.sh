# Functions that create Debian root folders and run commands in them. The scripts in this folder source this file, and print messages with say.
#
# debootstrap creates each root once, in ~/.cache/hermod/debian. You can remove a root whenever nothing runs in it. A command sees a copy of the root, has its
# own mounts, host name and process ids, and leaves nothing behind. It shares the machine's ccache, or the one in $ccache_folder.
# shellcheck shell=bash

cache=${HERMOD_DEBIAN_DIR:-${XDG_CACHE_HOME:-${HOME:-/root}/.cache}/hermod/debian}
say() { printf '%s: %s\n' "${0##*/}" "$*" >&2; }
die() {
    say "$*"
    exit 1
}

# Skips a test that this machine cannot run. .ci/run shows the last line as the reason.
not_here() {
    say "$*"
    exit 77
}

debian_mirror() {
    # shellcheck disable=SC2016
    apt-get indextargets --format '$(SITE) $(RELEASE)' 'Created-By: Packages' 2>/dev/null |
        awk '$2 !~ /-/ { sub("/$", "", $1); print $1; exit }'
}

debian_check() {
    [ "$(id -u)" -eq 0 ] || not_here 'this needs root: debootstrap and chroot do'
    command -v debootstrap >/dev/null || not_here 'this needs debootstrap: scripts/bootstrap test-all installs it'
    unshare --mount --uts --pid --fork true 2>/dev/null || not_here 'this needs mount, UTS and pid namespaces, which this machine does not allow'
    mirror=${HERMOD_DEBIAN_MIRROR:-$(debian_mirror)}
    [ -n "$mirror" ] || not_here 'apt has no mirror of Debian here: name one with HERMOD_DEBIAN_MIRROR'
}

# Sets $folder to the root of a release: debian_folder trixie. The root has only debootstrap's minbase and apt's package lists.
debian_folder() {
    local codename=$1
    folder=$cache/$codename
    [ -e "$folder" ] && return
    mkdir -p "$cache"
    exec 8>"$folder.lock"
    flock 8
    if [ ! -e "$folder" ]; then
        say "installing Debian $codename into $folder (once; half a minute or more)"
        rm -rf --one-file-system "$folder.new"
        debootstrap --variant=minbase "$codename" "$folder.new" "$mirror" >"$folder.log" 2>&1 </dev/null ||
            { tail -n 5 "$folder.log" >&2; not_here "Debian $codename cannot be had from $mirror"; }
        echo force-unsafe-io >"$folder.new/etc/dpkg/dpkg.cfg.d/90folder"
        echo 'Acquire::Check-Valid-Until "false"; Acquire::Retries "3"; APT::Install-Recommends "false"; APT::Sandbox::User "root";' >"$folder.new/etc/apt/apt.conf.d/90folder"
        cp /etc/resolv.conf "$folder.new/etc/resolv.conf"
        cat /etc/apt/apt.conf.d/*proxy* >"$folder.new/etc/apt/apt.conf.d/91proxy" 2>/dev/null || true
        mv "$folder.new" "$folder"
    fi
    exec 8>&-
}

# Runs a command in a temporary copy of the root: debian_run FOLDER SHARED COMMAND...
# SHARED is mounted at /mnt. If $keep is set and the command succeeds, the copy is kept under that path.
debian_run() {
    unshare --mount --uts --pid --fork --kill-child -- bash -c '
        set -e
        lower=$1 shared=$2 keep=$3 ccache_folder=$4
        shift 4
        if [ -n "$keep" ]; then
            rm -rf --one-file-system "$keep.new"
            cp -a --reflink=auto "$lower" "$keep.new"
            root=$keep.new
            mount --bind "$root" "$root"
        else
            layer=$(mktemp -d)
            mount -t tmpfs -o size=75% tmpfs "$layer"
            mkdir "$layer/upper" "$layer/work" "$layer/root"
            root=$layer/root
            # Where there is no overlay, in a container for instance, it is copied
            mount -t overlay -o "lowerdir=$lower,upperdir=$layer/upper,workdir=$layer/work" overlay "$root" 2>/dev/null || cp -a "$lower/." "$root"
        fi
        mount -t proc proc "$root/proc"
        mount --rbind /dev "$root/dev"
        mount --rbind /sys "$root/sys"
        mount --bind "$shared" "$root/mnt"
        echo "127.0.0.1 localhost $(uname -n)" >"$root/etc/hosts"
        if [ -n "$ccache_folder" ]; then
            mkdir -p "$root/root/.cache/ccache" "$ccache_folder"
            mount --bind "$ccache_folder" "$root/root/.cache/ccache"
        fi
        status=0
        env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive \
            chroot "$root" "$@" </dev/null || status=$?
        if [ -n "$keep" ]; then
            { umount "$root/root/.cache/ccache" || true; } && umount "$root/mnt" && umount -l "$root/dev" "$root/sys" && umount "$root/proc" && umount -l "$root"
            if [ "$status" -eq 0 ]; then mv "$root" "$keep"; else rm -rf --one-file-system "$root"; fi
        else
            cd /
            umount -l "$layer"
            rmdir "$layer"
        fi
        exit "$status"' bash "$1" "$2" "${keep:-}" "${ccache_folder:-$(ccache --get-config cache_dir 2>/dev/null)}" "${@:3}"
}
