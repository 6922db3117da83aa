package app

import (
	"bytes"
	"log/slog"
	"math"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/config"
)

func TestHighMemoryLimitHasAWarning(t *testing.T) {
	for limit, want := range map[int64]bool{500: false, 900: false, 950: true, 1000: true} {
		var log bytes.Buffer
		checkHeadroom(limit, 1000, slog.New(slog.NewTextHandler(&log, nil)))
		if got := strings.Contains(log.String(), "too little headroom"); got != want {
			t.Errorf("warning for a limit of %d of 1000 bytes: got %v, want %v", limit, got, want)
		}
	}
}

// TestMemoryLimit: it is a part of what there is, unless the environment or the settings say
// otherwise, and the log tells it.
func TestMemoryLimit(t *testing.T) {
	before := debug.SetMemoryLimit(math.MaxInt64)
	defer debug.SetMemoryLimit(before)
	limit := func(ratio float64) int64 {
		t.Helper()
		debug.SetMemoryLimit(math.MaxInt64)
		var log bytes.Buffer
		limitMemory(ratio, os.DirFS("/"), slog.New(slog.NewTextHandler(&log, nil)))
		got := debug.SetMemoryLimit(-1)
		if got < math.MaxInt64 && !strings.Contains(log.String(), "GOMEMLIMIT="+strconv.FormatInt(got, 10)) {
			t.Errorf("the log does not tell %d: %s", got, log.String())
		}
		return got
	}
	t.Setenv("GOMEMLIMIT", "1GiB") // so that it is restored
	if got := limit(0.9); got != math.MaxInt64 {
		t.Errorf("set over the environment: %d", got)
	}
	if err := os.Unsetenv("GOMEMLIMIT"); err != nil {
		t.Fatal(err)
	}
	if got := limit(0); got != math.MaxInt64 {
		t.Errorf("turned off: %d", got)
	}
	if half, whole := limit(0.5), limit(1); half <= 0 || whole == math.MaxInt64 || half != whole/2 {
		t.Errorf("half of %d is %d", whole, half)
	}
}

func TestAutomaticMaxSeries(t *testing.T) {
	for _, c := range []struct {
		flags  map[string]string
		memory int64
		series int
	}{
		{nil, 250 << 20, 512_000},
		{nil, 50 << 30, 10_000_000},
		{nil, math.MaxInt64, 10_000_000},
		{map[string]string{"max-series": "10000000"}, 250 << 20, 10_000_000},
		{map[string]string{"max-series": "0"}, 250 << 20, 0},
	} {
		cfg, err := config.Load(nil, c.flags)
		require.NoError(t, err)
		require.Equal(t, c.series, boundMemory(cfg, c.memory).maxSeries, "flags %v, memory %d", c.flags, c.memory)
	}
}

func TestSettingsAreUpperBounds(t *testing.T) {
	cfg, err := config.Load(nil, map[string]string{"head-bytes": "48MiB", "max-body-bytes": "32MiB", "query-cache-bytes": "0",
		"index-cache-bytes": "1GiB", "scrape-memory-bytes": "40MiB"})
	require.NoError(t, err)
	m := boundMemory(cfg, 460<<20)
	require.Equal(t, []int64{48 << 20, 256 << 20, 0, 1 << 30, 40 << 20}, []int64{m.head, m.bodies, m.queryCache, m.indexCache, m.scrape})
	require.Equal(t, boundMemory(defaultConfig(t), 460<<20).series, m.series, "memory for series")
}

func defaultConfig(t *testing.T) *config.Config {
	t.Helper()
	cfg, err := config.Load(nil, nil)
	require.NoError(t, err)
	return cfg
}

func TestDerivedValues(t *testing.T) {
	cfg := defaultConfig(t)
	require.Equal(t, map[string]string{"max-series": "7", "max-connections": "512", "index-cache-bytes": "134217728"},
		derivedValues(cfg, math.MaxInt64, 1024, 7), "without a memory limit")

	reported := cfg.WithValues(derivedValues(cfg, 512<<20/10*9, 65536, 7)).YAML()
	for _, line := range []string{"max-connections: '1843'", "head-bytes: '30198988'", "query-cache-bytes: '30198988'", "max-series: '7'", "flush-interval: '2h'"} {
		require.Contains(t, reported, "\n"+line+"\n")
	}
}

func TestMaxConnections(t *testing.T) {
	const limit = 512 << 20 / 10 * 9
	for _, c := range []struct {
		flags map[string]string
		cert  string
		limit int64
		want  int
	}{
		{nil, "", limit, 1843}, {nil, "cert.pem", limit, 921}, {nil, "", math.MaxInt64, 4096},
		{map[string]string{"max-connections": "4096"}, "", limit, 4096},
	} {
		cfg, err := config.Load(nil, c.flags)
		if err != nil {
			t.Fatal(err)
		}
		if cfg.TLSCert = c.cert; maxConnections(cfg, c.limit) != c.want {
			t.Errorf("%+v: got %d", c, maxConnections(cfg, c.limit))
		}
	}
}
