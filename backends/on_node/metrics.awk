# Reports the metrics of a node and its containers where there is no Python. The output is that of metrics.py, without
# sockets and processes. An empty input line is a one-second tick; other lines are requests. It exits at end of input.

BEGIN {
    cgroups = "/sys/fs/cgroup"
    proc = "/proc"
    version = first(cgroups "/cgroup.controllers") == "" ? 1 : 2
    split("cpu memory cache disk processes most quota throttled killed", names, " ")
    split(version == 1 ? \
        "cpuacct/cpuacct.usage memory/memory.usage_in_bytes memory/memory.stat blkio/blkio.throttle.io_service_bytes" \
        " pids/pids.current memory/memory.limit_in_bytes cpu/cpu.cfs_quota_us cpu/cpu.stat memory/memory.oom_control" : \
        "./cpu.stat ./memory.current ./memory.stat ./io.stat ./pids.current ./memory.max ./cpu.max ./cpu.stat" \
        " ./memory.events", files, " ")
    for (i in names) {
        split(files[i], parts, "/")
        controller[names[i]] = parts[1]
        file[names[i]] = parts[2]
    }
    hidden = first(proc "/1/stat") == "" ? "true" : "false"
    write("{\"hello\":{\"by\":\"awk\",\"cgroups\":" version ",\"hidden\":" hidden "}}")
}

substr($0, 1, 1) == "{" {
    silent = 0
    folder = match($0, /"folder":"[^"\\']*"/) ? substr($0, RSTART + 10, RLENGTH - 11) : ""
    images = match($0, /"images":"[^"\\']*"/) ? substr($0, RSTART + 10, RLENGTH - 11) : ""
    load = match($0, /"load":[0-9.]+/) ? substr($0, RSTART + 7, RLENGTH - 7) + 0 : 0
    if (load != wanted) due = rounds = 0
    wanted = load
}

{
    if (++silent > 60) exit
    now = first(proc "/uptime") + 0
    if (wanted && now >= due) round()
}

function round(    own, cpu, every, mean, name, counters, changed) {
    split(first("/proc/self/stat"), own, " ")
    cpu = (own[14] + own[15] + own[16] + own[17]) / 100
    if (!rounds) { began = now; before = cpu }
    every = rounds && wanted > 1 ? wanted : 1
    mean = rounds ? (cpu - before) / rounds : 0 # the kernel counts in hundredths of a second
    if (every < mean / 0.02) every = mean / 0.02
    if (now >= search) find()
    for (name in group) {
        counters = read(name)
        if (counters != reported[name]) changed = changed ",\"" name "\":[" counters "]"
        reported[name] = counters
    }
    write(sprintf("{\"load\":{\"at\":%.2f,\"every\":%.2f,\"cost\":%.2f,\"node\":[%s]", \
        now, every, now > began ? (cpu - before) / (now - began) * 100 : 0, node()) \
        ",\"changed\":{" substr(changed, 2) "},\"gone\":[" substr(gone, 2) "]" reboot() "}}") # mawk formats 8,192 characters at most
    gone = ""
    rounds++
    due = now + every - 0.1 # lines come each second
}

function write(text) {
    print text
    fflush()
}

function first(path,    line) {
    line = ""
    getline line < path
    close(path)
    return line
}

# Returns the value on the line of a file that starts with the given word, or 0 if there is no such line.
function after(path, word,    line, found) {
    found = 0
    while ((getline line < path) > 0)
        if (index(line, word " ") == 1) {
            found = substr(line, length(word) + 2)
            break
        }
    close(path)
    return found
}

function place(what, name) {
    return cgroups "/" controller[what] group[name] "/" file[what]
}

# Finds the containers and the oldest process of each. For nested containers, only the outer one counts.
function find(    root, command, line, parts, count, i, name, path, process, began, there, oldest, devices, network) {
    search = now + 15
    root = cgroups "/" controller["cpu"]
    command = "find " root " -name cgroup.procs -exec grep -H . {} + 2>/dev/null"
    while ((command | getline line) > 0) {
        process = line
        sub(/^.*:/, "", process)
        count = split(substr(line, length(root) + 2), parts, "/")
        path = ""
        for (i = 1; i < count; i++) {
            path = path "/" parts[i]
            name = parts[i]
            sub(/^.*-/, "", name)
            sub(/\.scope$/, "", name)
            if (length(name) == 64 && name !~ /[^0-9a-f]/) break
        }
        if (i >= count || process == 0) continue # PID 0: the process belongs to another node that shares this kernel
        name = substr(name, 1, 12)
        there[name] = 1
        if (name in group && !(name in oldest) && !(name in again)) continue
        group[name] = path
        line = first(proc "/" process "/stat")
        sub(/^.*\) /, "", line)
        split(line, parts, " ")
        if (!(name in oldest) || parts[20] < oldest[name]) {
            oldest[name] = parts[20] + 0
            pid[name] = process
        }
    }
    close(command)
    for (name in again) delete again[name]
    for (name in group)
        if (!(name in there)) {
            if (name in reported) gone = gone ",\"" name "\""
            delete group[name]; delete reported[name]; delete pid[name]; delete used[name]; delete complete[name]
        }
    for (name in oldest) devices = devices " " proc "/" pid[name] "/net/dev"
    if (devices == "") return
    command = "ls -i " proc "/self/net/dev" devices " 2>/dev/null"
    while ((command | getline line) > 0) {
        split(line, parts, " ")
        network[parts[2]] = parts[1]
    }
    close(command)
    for (name in oldest) # report no traffic for containers on the host network
        if (network[proc "/" pid[name] "/net/dev"] == network[proc "/self/net/dev"]) pid[name] = "none"
}

# Returns the fields of node_reports.ContainerCounters. Reuses the last values if the container has been idle since.
function read(name,    usage, line, parts, count, i, bytes, device, most, periods) {
    usage = version == 1 ? first(place("cpu", name)) : after(place("cpu", name), "usage_usec") "000"
    if (usage == used[name] && usage !~ /000000$/ && now < complete[name]) return reported[name] # ticks miss short bursts
    if (usage + 0 < used[name] + 0) { again[name]; search = 0 } # the container restarted, so look up its PID again
    used[name] = usage
    if (now >= complete[name]) {
        complete[name] = now + 10 + 10 * rand()
        most = first(place("most", name)) + 0
        line = first(place("quota", name))
        if (version == 1) line = line " " first(cgroups "/cpu" group[name] "/cpu.cfs_period_us")
        split(line, parts, " ")
        quota[name] = parts[1] > 0 && parts[2] > 0 ? parts[1] / parts[2] * 100 : 0
        limit[name] = most > 0 && most < 1e18 ? most : 0
        killed[name] = after(place("killed", name), "oom_kill")
    }
    bytes["read"] = bytes["written"] = 0
    while ((getline line < place("disk", name)) > 0) {
        count = split(line, parts, /[ =]/)
        for (i = 2; i < count; i++)
            if (parts[i] ~ /^(Read|rbytes)$/) bytes["read"] += parts[i + 1]
            else if (parts[i] ~ /^(Write|wbytes)$/) bytes["written"] += parts[i + 1]
    }
    close(place("disk", name))
    device = proc "/" pid[name] "/net/dev"
    if ((getline line < device) <= 0 && pid[name] != "none" && hidden == "false") { again[name]; search = 0 }
    while ((getline line < device) > 0)
        if (sub(/:/, " ", line) && split(line, parts, " ") && parts[1] != "lo") {
            bytes["received"] += parts[2]
            bytes["sent"] += parts[10]
        }
    close(device)
    return sprintf("%s,%.0f,%.0f,%.1f,%.0f,%.0f,%.0f,%.0f,%d,%d,%d,%d", usage + 0 ? usage : 0, \
        first(place("memory", name)) - after(place("cache", name), (version == 1 ? "total_" : "") "inactive_file"), \
        limit[name], quota[name], bytes["received"], bytes["sent"], bytes["read"], bytes["written"], \
        first(place("processes", name)), quota[name] ? after(place("throttled", name), "nr_periods") : 0, \
        quota[name] ? after(place("throttled", name), "nr_throttled") : 0, killed[name])
}

# Returns the size and the free bytes of a file system, each after a comma.
function space(path,    line, parts, command, sizes) {
    sizes = ",0,0"
    command = "df -Pk '" path "' 2>/dev/null"
    while ((command | getline line) > 0)
        if (match(line, / [0-9]+ +[0-9]+ +[0-9]+ +[0-9]+%/)) {
            split(substr(line, RSTART), parts, " ")
            sizes = sprintf(",%.0f,%.0f", parts[1] * 1024, parts[3] * 1024)
        }
    close(command)
    return sizes
}

function reboot(    path, line, exists) {
    exists = (getline line < (path = "/var/run/reboot-required")) >= 0
    close(path)
    return exists ? ",\"reboot_required\":true" : ""
}

# Returns the fields of node_reports.NodeCounters.
function node(    line, parts, busy, cores, total) {
    while ((getline line < (proc "/stat")) > 0 && split(line, parts, " ") && parts[1] ~ /^cpu/)
        if (parts[1] == "cpu") busy = (parts[2] + parts[3] + parts[4] + parts[7] + parts[8]) / 100
        else cores++
    close(proc "/stat")
    total = after(proc "/meminfo", "MemTotal:")
    if (folder != "" && now >= measure) {
        measure = now + 15
        disk = space(folder) (images == "" ? "" : space(images))
    }
    return sprintf("%.2f,%d,%.0f,%.0f", busy, cores, total * 1024, (total - after(proc "/meminfo", "MemAvailable:")) * 1024) \
        disk
}
