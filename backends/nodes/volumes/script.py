"""The shell script that a helper container runs on the data, which is mounted at ``MOUNT``.

Its arguments are a step, an end marker and an idle limit in seconds, followed by ``NAME=VALUE`` pairs:

- ``prefix``: the name of the data's root in the archive
- ``staging``: the name of the staging directory
- ``child``: the data's name, if its parent directory is mounted instead
- ``path``: the only file or directory that ``measure`` counts and ``commit`` replaces, relative to the data's root
- ``live``, ``replace``: options of ``read`` and ``stage``
- ``required``, ``keep``: options of ``commit``, to fail without a staged copy, and to leave the staging directory
- ``hold``: an option of ``commit``, to leave the replaced data in the staging directory for ``retire``
- ``adds``: an option of ``commit``, to move nothing out, since the users of the data are running
- ``near``, ``far``: the paths of the data and of ``OLD_MOUNT`` below ``SHARED_MOUNT``, with which ``retire`` can rename
- ``fifo``: a FIFO that replaces the stdout of ``read`` or the stdin of ``stage``; a heartbeat says that it is open
- ``sum``, ``reread``: the checksums of the source's contents and, if the client has computed it, of the copy's

Both output streams end with the marker, and stderr adds the exit status. The script then waits for the end of its
input, because the engine discards the unread output of a container that has exited.

A file in the staging directory is renamed from phase to phase, which needs no free space: ``staged``, ``verified``,
``clearing`` (old entries move out), ``filling`` (new entries move in) and ``swapped``.
"""

NAME = "dnet-tui-data"
MOUNT = "/v/data"
#: The volume to which ``retire`` moves the replaced data, and a directory of the node that contains it and the data.
OLD_MOUNT, SHARED_MOUNT = "/o/data", "/shared"
STAGING_PREFIX = ".dnet-tui-staging-"
#: Exit status of a step that needs the parent directory, because the data is a single file.
IS_FILE = 64

SCRIPT = r"""
step=$1 marker=$2 idle_limit=$3; shift 3
export LC_ALL=C TZ=UTC0 prefix=data "$@"
ln -s /node/etc/alternatives /node/etc/ld.so.cache /etc
D=/v/data; S=$D/$staging; hidden='.dnet-tui-staging-*'

fail() { [ $# = 0 ] || echo "$*" >&2; : >/tmp/failed; exit 1; }
check() { [ ! -e /tmp/failed ]; }
exact_tar() { tar -b 128 --numeric-owner --acls --xattrs --xattrs-include='*' --xattrs-exclude=security.selinux "$@"; }
unpack() { exact_tar -xpBf - --same-owner --warning=no-timestamp "$@"; }
pack() {
    exact_tar -cf - --format=posix --sparse --sort=name --anchored --exclude="data/$hidden" \
        --pax-option='exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime' --transform="s,^data,$prefix,S" "$@" data
}
# Checksum of a tar command's listing, without what depends on the file system: positions and the marks for xattrs.
listing() {
    { "$@" -Rvv --show-transformed-names --index-file=/dev/fd/4 4>&1 >&5 || fail; cat >/dev/null; } |
        sed -e 's/^block [0-9]*: //' -e '/^\*\* Block of NULs/w /tmp/complete' -e 's/[*+.]*  */ /' |
        cksum >/tmp/listing
} 5>&1
# Runs a command on data in use. Its exit status $1 is forgiven if all its messages are about changes or are harmless.
amid_changes() {
    forgiven=$1; shift
    { "$@" 2>&1 >&5 && echo 0 >/tmp/status || echo $? >/tmp/status; } | tee /tmp/messages >&2
    read -r status </tmp/status
    [ $status = $forgiven ] && ! grep -qvE -e ': (No such file or directory|Not a directory|socket ignored)$' \
        -e ': (file changed as we read it|File removed before we read it|File shrank by .* padding with zeros)$' \
        -e 'acl_.*: Operation not supported$' -e '^tar: Exiting with failure status' /tmp/messages || return $status
} 5>&1
entries() { from=$1; shift; find "$from" -mindepth 1 -maxdepth 1 ! -name "$hidden" "$@"; }
content() { entries $D ! \( -name lost+found -empty \) -printf x -quit; }
move_all() { entries "$1" -exec mv -t "$2" {} +; }
at() { [ -e "$S/$1" ]; }
advance() { sync -f "$S"; mv "$S/$1" "$S/$2"; sync "$S"; }
is_mixed() { for f in $D/$hidden/clearing $D/$hidden/filling; do [ ! -e "$f" ] || return 0; done; return 1; }
refuse_mixed() { ! is_mixed || fail 'an interrupted change has replaced only a part of it; run dnet-tui recover'; }
has_mounts() { [ -z "$child" ] && grep -q " $D/" /proc/self/mountinfo; }
exists() { [ -e "$1" ] || [ -L "$1" ]; }
# Sets $walked to the first parent of $path that the data lacks, if any. Never follows a symbolic link.
walk_parents() {
    walked= rest=$path
    while [ "${rest#*/}" != "$rest" ]; do
        walked=${walked:+$walked/}${rest%%/*} rest=${rest#*/}
        [ ! -L "$D/$walked" ] || fail "$walked is a symbolic link there, which could lead outside the data"
        [ -e "$D/$walked" ] || return 0
        [ -d "$D/$walked" ] || fail "$walked is not a directory there"
    done
    walked=
}
copy_attributes() { exact_tar -cf - --format=posix --no-recursion --no-unquote -C "$1" -- "$2" | unpack -C "$3"; }
discard() { touch -r $D /tmp/time; rm -rf "$S"; touch -r /tmp/time $D; sync -f $D; }

do_measure() {
    stat --printf '%d ' $D; stat -f --printf '%a %S %c %d %T\n' $D
    [ -z "$child" ] || return 0
    [ -d $D ] || [ -f $D ] || fail 'it is neither a directory nor a regular file'
    walk_parents; root=$D${path:+/$path}
    exists "$root" || return 0
    { amid_changes 1 find "$root" -ignore_readdir_race -path "$D/$hidden" -prune -o -path $D/lost+found -empty -o \
        -printf '%y %s %b %n %d\n' || fail; } | awk '
        $1 == "s" { sockets++; next }
        $1 == "f" { used = $3 * 512; size += ($2 < used ? $2 : used) / ($4 ? $4 : 1); if (!$5) file = 1 }
        $5 || file { count++ }
        END { printf "%.0f %.0f %d %d ", size, count, sockets, file }'
    if has_mounts; then echo 1; else echo 0; fi
}
do_read() {
    refuse_mixed
    if [ -n "$live" ]; then amid_changes 2 pack -C /v || [ $? = 1 ]; else pack -C /v; fi
}
do_stage() {
    refuse_mixed
    ! has_mounts || fail 'another file system is mounted inside it'
    [ ! -L "$D/$child" ] || fail 'it is a symbolic link'
    [ -n "$child" ] || walk_parents
    if [ -n "$child$path" ]; then ! exists "$D/${child:-$path}" || found=x; else found=$(content); fi
    [ -n "$replace" ] || [ -z "$found" ] || fail 'it already holds data'
    rm -rf "$S"; mkdir -m 700 "$S" "$S/new" "$S/old"
    pattern=$(echo "$prefix" | sed 's/\./\\./g')
    listing unpack -C "$S/new" --transform="s,^$pattern,data,S" || : >/tmp/failed
    # On a disk that the copy has filled, the engine could not start the container that cleans up.
    check || { rm -rf "$S/new/data"; fail; }
    [ -s /tmp/complete ] || fail 'the stream ended before the end of the archive'
    [ "$(ls -A "$S/new")" = data ] && [ ! -L "$S/new/data" ] || fail "the archive has entries outside $prefix"
    if [ -d "$S/new/data" ]; then [ ! -f "$D/$child" ] || fail 'it is a file, but the archive holds a directory'
    else [ -n "$child$path" ] || fail 'it is a directory, but the archive holds a single file'; fi
    cat /tmp/listing >"$S/listing"; touch "$S/staged"
}
do_reread() {
    at staged || at verified || fail 'no complete copy is staged'
    sync -f "$S" || fail
    # Large files are dropped from the page cache. For small ones, a process each would take too long.
    find "$S/new" -type f -size +8M -exec dd if={} iflag=nocache count=0 status=none \; || fail
    pack -C "$S/new" || fail
}
do_verify() {
    if at verified; then mv "$S/verified" "$S/staged"; fi
    at staged || fail 'no complete copy is staged'
    if [ -n "$reread" ]; then mode=-t; else mode=-xO; fi
    found=$(do_reread | listing tar $mode -b 128 -Bf - --numeric-owner | cksum); check
    [ "${reread:-$found} $(cat /tmp/listing)" = "$sum $(cat "$S/listing")" ] ||
        fail 'the copy differs from the source in contents, names, owners or modes'
    if [ -z "$child" ] && [ -d "$S/new/data" ]; then
        [ -n "$path" ] && [ -n "$(content)" ] || pack -C "$S/new" --no-recursion >"$S/root.tar"
        pack -C /v --no-recursion >"$S/old-root.tar"
    fi
    advance staged verified
}
do_phase() {
    if at verified && [ -z "$child" ]; then walk_parents; fi
    for phase in staged verified clearing filling swapped; do if at $phase; then echo $phase; return; fi; done
    [ ! -d "$S" ] || echo partial
}
clear_path() {
    walk_parents
    [ -z "$adds" ] && exists "$D/$path" || return 0
    mkdir -p "$S/old/$(dirname -- "$path")"; mv -T "$D/$path" "$S/old/$path"
}
# A missing parent appears with its final owner and mode, or not at all.
fill_path() {
    if [ -d "$S/new/data" ]; then new=$S/new/data/$path; else new=$S/new/data; fi
    exists "$new" || return 0
    while walk_parents; [ -n "$walked" ]; do
        rm -rf "$S/parent"; mkdir "$S/parent"
        copy_attributes "$S/new/data" "./$walked" "$S/parent"; mv -T "$S/parent/$walked" "$D/$walked"
    done
    mv -T --backup=numbered "$new" "$D/$path"
}
clear_old() { if [ -n "$path" ]; then clear_path; else move_all $D "$S/old"; fi; }
fill_new() { if [ -n "$path" ]; then fill_path; else move_all "$S/new/data" $D; fi; }
do_commit() {
    [ -z "$required" ] || at . || fail 'its new copy has been removed'
    if at verified && [ -n "$child" ]; then
        if at new/data && [ -n "$hold" ] && [ -f "$D/$child" ]; then mv -T "$D/$child" "$S/old/$child"; fi
        if at new/data; then mv -T "$S/new/data" "$D/$child"; fi
    else
        if at verified; then refuse_mixed; advance verified clearing; fi
        if at clearing; then clear_old; advance clearing filling; fi
        if at filling; then fill_new; advance filling swapped; fi
        if at swapped && [ -z "$hold" ]; then rm -rf "$S/old"; fi
        if at swapped; then rm -rf "$S/new"; if at root.tar; then unpack -C /v <"$S/root.tar"; fi; fi
        ! at new || fail 'the copy has not been verified'
    fi
    if at . && [ -z "$keep" ]; then rm -rf "$S/new"; discard; fi
}
# Between two mounts, mv would copy and then delete, which cannot be resumed. A hard link fails there instead.
can_rename() {
    [ "/shared/$near/$staging" -ef "$S" ] && [ "/shared/$far" -ef /o/data ] || return 1
    ln -f "/shared/$near/$staging/listing" "/shared/$far/$staging" 2>/dev/null && rm "/o/data/$staging"
}
do_retire() {
    at old || return 0
    at swapped || { [ -n "$child" ] && ! at new/data; } || fail 'it has not been replaced yet'
    # Until it is complete, the old copy counts as mixed, and so cannot be read.
    unfinished=/o/data/$staging-unfinished; mkdir -p $unfinished/filling
    if can_rename; then move_all "/shared/$near/$staging/old" "/shared/$far"
    else { exact_tar -cf - --format=posix --sparse -C "$S/old" . || fail; } | unpack -C /o/data; check; fi
    sync -f /o/data; rm -r $unfinished
    if at old-root.tar; then unpack -C /o <"$S/old-root.tar"; fi
    sync -f /o/data; mv "$S/old" "$S/retired"; sync "$S"
}
do_abort() {
    if at swapped; then do_commit; fi
    if [ -n "$path" ]; then ! at clearing && ! at filling || fail 'its replacement can only be finished'; fi
    if at filling; then move_all $D "$S/new/data"; advance filling clearing; fi
    if at clearing; then move_all "$S/old" $D; advance clearing staged; fi
    if at .; then rm -f "$S/staged" "$S/verified"; discard; fi
    [ -n "$(ls -A $D | head -c 1)" ] || echo empty
}
# Sends a heartbeat, and fails the step once no other process has run for the idle limit. A reader stays until its
# connection ends, which the heartbeat brings about: the engine hangs on a container that exits with blocked output.
watchdog() {
    read -r self _ </proc/self/stat; idle=0
    while :; do
        sleep 2; printf '\0' >&2; set --
        for p in /proc/[0-9]*; do [ "$p" = "/proc/$self" ] || set -- "$@" "$p/status"; done
        before=$now; now=$(grep -s ctxt_switches "$@")
        if [ "$now" = "$before" ]; then idle=$((idle + 2)); else idle=0; fi
        [ $idle -ge "$idle_limit" ] || continue
        idle=0; echo "no data moved for $idle_limit s${marker}1" >&2
        case $step in read | reread) ;; *) kill 1 ;; esac
    done
}
main() {
    tar --sort=name --version 2>&1 | grep -q 'GNU tar' || fail 'the node needs GNU tar 1.28 or newer; install it there'
    { find /tmp -printf '' && sync -f /tmp && dd --version && awk 'BEGIN {}'; } >/dev/null 2>&1 ||
        fail 'the node needs GNU coreutils, findutils and awk; install them there'
    case $step in measure | read) ;; *) [ -d $D ] || exit 64 ;; esac
    "do_$step"; check
}

trap 'exit 1' TERM
if [ -n "$fifo" ]; then
    if [ "$step" = read ]; then exec 3<>"$fifo" >"$fifo"; else exec 3<>"$fifo" <"$fifo"; fi
    printf '\0' >&2
fi
exec 3<&0
watchdog &
{ (set -e; main) <&3; echo "$marker$?" >&2; printf %s "$marker"; } &
case $step in stage | commit | retire | abort) wait $! ;; esac
cat <&3 >/dev/null &
wait $!
"""
