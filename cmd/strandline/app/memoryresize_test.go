package app

import (
	"errors"
	"log/slog"
	"math"
	"net/http"
	"os"
	"regexp"
	"runtime/debug"
	"strconv"
	"testing"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/stretchr/testify/require"
)

func TestRefreshMemoryLimit(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	refresh := func(ratio float64, bytes uint64, err error) int64 {
		refreshMemoryLimit(ratio, func() (uint64, error) { return bytes, err }, slog.New(slog.DiscardHandler))
		return debug.SetMemoryLimit(-1)
	}

	t.Setenv("GOMEMLIMIT", "off")
	require.EqualValues(t, int64(math.MaxInt64), refresh(0.5, 4<<30, nil), "the environment takes precedence")
	require.NoError(t, os.Unsetenv("GOMEMLIMIT"))
	require.EqualValues(t, int64(math.MaxInt64), refresh(0, 4<<30, nil), "a ratio of 0")

	require.EqualValues(t, 1<<30, refresh(0.5, 2<<30, nil))
	require.EqualValues(t, 512<<20, refresh(0.5, 1<<30, nil))
	require.EqualValues(t, 512<<20, refresh(0.5, 0, errors.New("too many open files")))

	machine, err := memlimit.FromSystem()
	require.NoError(t, err)
	require.EqualValues(t, machine/2, refresh(0.5, 0, memlimit.ErrNoLimit))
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
