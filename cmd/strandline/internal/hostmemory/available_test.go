package hostmemory

import (
	"maps"
	"testing"
	"testing/fstest"

	"github.com/pbnjay/memory"
	"github.com/stretchr/testify/require"
)

type files = map[string]string

// The limits are far below the memory of any machine that runs the tests.
const (
	machine = 8 << 20
	oneMiB  = "1048576\n"
	twoMiB  = "2097152\n"
	service = "sys/fs/cgroup/system.slice/a.service/"
)

// host returns the files of a systemd service without limits, with some changes.
func host(changes files) fstest.MapFS {
	all := files{
		"proc/meminfo":          "MemTotal:       8192 kB\nMemFree:        1 kB\n",
		"proc/self/cgroup":      "0::/system.slice/a.service\n",
		"proc/self/mountinfo":   "20 1 8:1 / / rw - ext4 /dev/sda rw\n30 20 0:26 / /sys/fs/cgroup rw shared:4 - cgroup2 cgroup2 rw\n",
		service + "memory.max":  "max\n",
		service + "memory.high": "max\n",
	}
	maps.Copy(all, changes)

	root := fstest.MapFS{}
	for name, text := range all {
		root[name] = &fstest.MapFile{Data: []byte(text)}
	}
	return root
}

// containerV1 returns the changes for a container that mounts only its own cgroup of version 1.
func containerV1(limit, hierarchicalLimit string) files {
	return files{
		"proc/self/cgroup":    "5:cpu,cpuacct:/other\n4:memory:/machine/a\\x2db\n0::/\n",
		"proc/self/mountinfo": `31 20 0:27 /machine/a\134x2db /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory` + "\n",

		"sys/fs/cgroup/memory/memory.limit_in_bytes": limit,
		"sys/fs/cgroup/memory/memory.stat":           "cache 1\nhierarchical_memory_limit " + hierarchicalLimit,
	}
}

func TestAvailable(t *testing.T) {
	const unlimitedV1 = "9223372036854771712\n"
	for name, c := range map[string]struct {
		changes files
		want    int64
	}{
		"no limit":                {nil, machine},
		"MemoryMax":               {files{service + "memory.max": oneMiB}, 1 << 20},
		"MemoryHigh":              {files{service + "memory.max": twoMiB, service + "memory.high": oneMiB}, 1 << 20},
		"MemoryHigh of the slice": {files{service + "memory.max": twoMiB, "sys/fs/cgroup/system.slice/memory.high": oneMiB}, 1 << 20},
		"MemoryMax above memory":  {files{service + "memory.max": "1099511627776\n"}, machine},
		"LXC":                     {files{"proc/meminfo": "MemTotal: 1024 kB\n"}, 1 << 20},
		"cgroup namespace":        {files{"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": oneMiB}, 1 << 20},
		"outside the namespace":   {files{"proc/self/cgroup": "0::/../b\n", "sys/fs/cgroup/memory.max": oneMiB}, machine},
		"version 1":               {containerV1(oneMiB, twoMiB), 1 << 20},
		"version 1, ancestor":     {containerV1(unlimitedV1, twoMiB), 2 << 20},
		"version 1, no limit":     {containerV1(unlimitedV1, "18446744073709551615\n"), machine},
	} {
		got, err := Available(host(c.changes))
		require.NoError(t, err, name)
		require.Equal(t, c.want, got, name)
	}
}

func TestAvailableWithoutProc(t *testing.T) {
	got, err := Available(fstest.MapFS{})
	require.NoError(t, err)
	require.EqualValues(t, memory.TotalMemory(), got)
}

func TestUnreadableLimitKeepsTheOthers(t *testing.T) {
	got, err := Available(host(files{service + "memory.max": "much\n", service + "memory.high": twoMiB}))
	require.ErrorContains(t, err, "memory.max")
	require.EqualValues(t, 2<<20, got)
}

func FuzzAvailable(f *testing.F) {
	f.Add("0::/a\n", "30 20 0:26 / /sys/fs/cgroup rw - cgroup2 none rw\n")
	f.Fuzz(func(t *testing.T, memberships, mounts string) {
		got, _ := Available(host(files{"proc/self/cgroup": memberships, "proc/self/mountinfo": mounts}))
		require.EqualValues(t, machine, got)
	})
}
