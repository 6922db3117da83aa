package hostmemory

import (
	"path"
	"slices"
	"strings"
)

// cgroup is a directory that can have memory limits for this process.
type cgroup struct {
	mountPoint string
	path       string // relative to mountPoint, but with a leading slash
	isV1       bool
}

// findCgroups returns the cgroup of the process in each mount that shows it. The arguments are the contents of
// /proc/self/cgroup and /proc/self/mountinfo; see cgroups(7) and proc_pid_mountinfo(5).
func findCgroups(memberships, mounts string) (found []cgroup) {
	paths := map[string]string{} // by the type of the file system
	for line := range strings.Lines(memberships) {
		fields := strings.SplitN(strings.TrimSuffix(line, "\n"), ":", 3)
		switch {
		case len(fields) < 3:
		case fields[1] == "":
			paths["cgroup2"] = fields[2]
		case listsMemory(fields[1]):
			paths["cgroup"] = fields[2]
		}
	}

	for line := range strings.Lines(mounts) {
		m, ok := parseMount(line)
		isV1 := m.fsType == "cgroup"
		if !ok || paths[m.fsType] == "" || isV1 && !listsMemory(m.options) {
			continue
		}

		// A container can mount only a subtree of the hierarchy. A cgroup outside of its namespace starts with "/..".
		relative, inSubtree := strings.CutPrefix(paths[m.fsType]+"/", strings.TrimSuffix(m.root, "/")+"/")
		if inSubtree && !strings.HasPrefix(relative, "../") {
			found = append(found, cgroup{mountPoint: m.point, path: path.Join("/", relative), isV1: isV1})
		}
	}
	return found
}

// listsMemory reports whether a comma-separated list has the memory controller.
func listsMemory(list string) bool { return slices.Contains(strings.Split(list, ","), "memory") }

// mount is a line of /proc/self/mountinfo.
type mount struct {
	root    string // the directory of the file system that is mounted
	point   string
	fsType  string
	options string // of the file system
}

// mountUnescaper resolves the escape sequences in the paths of a mount. The names of systemd units can contain backslashes.
var mountUnescaper = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

func parseMount(line string) (_ mount, ok bool) {
	before, after, _ := strings.Cut(line, " - ")
	location := strings.Fields(before)
	fileSystem := strings.Fields(after)
	if len(location) < 5 || len(fileSystem) < 2 {
		return mount{}, false
	}

	return mount{
		root:    mountUnescaper.Replace(location[3]),
		point:   mountUnescaper.Replace(location[4]),
		fsType:  fileSystem[0],
		options: fileSystem[len(fileSystem)-1],
	}, true
}
