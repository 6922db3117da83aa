package app

import (
	"log/slog"
	"math"
	"net/http"
	"os"
	"regexp"
	"runtime/debug"
	"strconv"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestRefreshMemoryLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	refresh := func(ratio float64, memoryHigh string) int64 {
		refreshMemoryLimit(ratio, fstest.MapFS{
			"proc/meminfo":              {Data: []byte("MemTotal: 1572864 kB\n")},
			"proc/self/cgroup":          {Data: []byte("0::/\n")},
			"proc/self/mountinfo":       {Data: []byte("30 20 0:26 / /sys/fs/cgroup rw - cgroup2 cgroup2 rw\n")},
			"sys/fs/cgroup/memory.high": {Data: []byte(memoryHigh)},
		}, slog.New(slog.DiscardHandler))
		return debug.SetMemoryLimit(-1)
	}

	t.Setenv("GOMEMLIMIT", "off")
	require.EqualValues(t, int64(math.MaxInt64), refresh(0.5, "1073741824"), "the environment takes precedence")
	require.NoError(t, os.Unsetenv("GOMEMLIMIT"))
	require.EqualValues(t, int64(math.MaxInt64), refresh(0, "1073741824"), "a ratio of 0")

	require.EqualValues(t, 256<<20, refresh(0.5, "536870912"))
	require.EqualValues(t, 512<<20, refresh(0.5, "1073741824"))
	require.EqualValues(t, 512<<20, refresh(0.5, "unreadable"))
	require.EqualValues(t, 768<<20, refresh(0.5, "max"))
}

//tier:long
func TestServerFollowsMemoryLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	f := startFixture(t)
	metric := func(name string) float64 {
		_, text := f.request(http.MethodGet, "/metrics", "")
		match := regexp.MustCompile(`\n` + regexp.QuoteMeta(name) + ` (.+)`).FindStringSubmatch(text)
		require.NotNil(t, match, name)
		value, err := strconv.ParseFloat(match[1], 64)
		require.NoError(t, err)
		return value
	}

	for _, limit := range []int64{2 << 30, 400 << 20} {
		debug.SetMemoryLimit(limit)
		f.await("/api/v1/status/flags", `"max-series":"`+strconv.FormatInt(limit/autoSeriesBytes, 10)+`"`)
		for _, consumer := range []string{"series", "reads"} {
			share := metric(`strandline_memory_pool_limit_bytes{consumer="`+consumer+`"}`) / float64(limit)
			require.InDelta(t, 0.5, share, 0.25, "%s with a limit of %d MiB", consumer, limit>>20)
		}
	}
}
