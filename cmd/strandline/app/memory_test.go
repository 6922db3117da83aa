package app

import (
	"bytes"
	"log/slog"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"

	"github.com/strandline-db/strandline/server/config"
)

// TestMemoryLimit: it is a part of what there is, unless the environment or the settings say
// otherwise, and the log tells it.
func TestMemoryLimit(t *testing.T) {
	before := debug.SetMemoryLimit(math.MaxInt64)
	defer debug.SetMemoryLimit(before)
	limit := func(ratio float64) int64 {
		t.Helper()
		debug.SetMemoryLimit(math.MaxInt64)
		var log bytes.Buffer
		limitMemory(ratio, slog.New(slog.NewTextHandler(&log, nil)))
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

func TestMemoryShort(t *testing.T) {
	runtime.GC()
	before := debug.SetMemoryLimit(math.MaxInt64)
	defer debug.SetMemoryLimit(before)
	if memoryShort() {
		t.Error("short without a limit")
	}
	debug.SetMemoryLimit(1 << 10)
	if !memoryShort() {
		t.Error("not short with 1 KiB")
	}
}

func TestSeriesLimitsFollowMemory(t *testing.T) {
	for _, c := range []struct {
		flags       map[string]string
		memory, mib int64
		series      int
	}{
		{nil, 250 << 20, 41, 163_840},
		{nil, 5 << 30, 1834, 7_214_202},
		{nil, 50 << 30, 20 << 10, 10_000_000},
		{nil, math.MaxInt64, 0, 10_000_000},
		{map[string]string{"max-series": "10000000"}, 250 << 20, 41, 10_000_000},
		{map[string]string{"max-series": "0"}, 250 << 20, 41, 0},
	} {
		cfg, err := config.Load(nil, c.flags)
		if err != nil {
			t.Fatal(err)
		}
		if m := divideMemory(cfg, c.memory); m.maxSeries != c.series || m.series>>20 != c.mib {
			t.Errorf("flags %v, memory %d: got %d series and %d MiB, want %d and %d", c.flags, c.memory, m.maxSeries, m.series>>20, c.series, c.mib)
		}
	}
}

func TestMemorySharesAddUp(t *testing.T) {
	cfg, err := config.Load(nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for container := int64(512 << 20); container <= 1<<40; container += container / 2 {
		limit := container / 10 * 9
		m := divideMemory(cfg, limit)
		sum := baseBytes + m.reads + m.bodies + 2*m.head + m.series*3/2 + m.indexCache*3/2 + m.queryCache + m.dashboardCache + m.relabelCache + m.objectBuffers
		if sum > limit || m.reads != limit/4 || m.maxSeries < 300_000 {
			t.Errorf("limit %d: the shares add up to %d: %+v", limit, sum, m)
		}
	}
}

func TestSettingsOverrideMemoryShares(t *testing.T) {
	cfg, err := config.Load(nil, map[string]string{"head-bytes": "48MiB", "max-body-bytes": "32MiB", "query-cache-bytes": "0", "index-cache-bytes": "1GiB"})
	if err != nil {
		t.Fatal(err)
	}
	if m := divideMemory(cfg, 460<<20); m.head != 48<<20 || m.bodies != 256<<20 || m.queryCache != 0 || m.indexCache != 1<<30 || m.maxSeries < 300_000 {
		t.Errorf("%+v", m)
	}
}
