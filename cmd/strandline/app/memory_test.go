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
	"time"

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
		{nil, 250 << 20, 41, 218_453},
		{nil, 5 << 30, 1834, 8_053_063},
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

// TestMemorySharesAddUp checks every combination of the optional features.
func TestMemorySharesAddUp(t *testing.T) {
	for features := range 1 << 4 {
		cfg, err := config.Load(nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		for container := int64(512 << 20); container <= 1<<40; container += container / 2 {
			var m memoryShares
			var shares []*int64
			if features&1 != 0 {
				cfg.ScrapeConfig, shares = "scrape.yml", append(shares, &m.scrape)
			}
			if features&2 != 0 {
				cfg.Kafka.Brokers, shares = []string{"broker"}, append(shares, &m.kafka)
			}
			if features&4 != 0 {
				cfg.ClusterNode, shares = "n1", append(shares, &m.cluster)
			}
			if features&8 != 0 {
				cfg.ObjectStore.URL, cfg.ObjectStore.BackupKeep, shares = "s3://b", time.Hour, append(shares, &m.backup)
			}
			limit := container / 10 * 9
			m = divideMemory(cfg, limit)
			sum := baseBytes + m.reads + m.bodies + 2*m.head + m.series*3/2 + m.indexCache*3/2 + m.queryCache + m.dashboardCache + m.relabelCache + m.objectBuffers
			for _, share := range shares {
				sum += *share
			}
			if sum > limit || m.series < 16<<20 || features == 0 && m.reads != limit/4 || m.maxSeries < 400_000 {
				t.Errorf("features %04b, limit %d: the shares add up to %d: %+v", features, limit, sum, m)
			}
		}
	}
}

func TestScrapeMemorySetting(t *testing.T) {
	for setting, want := range map[string][2]int64{"0": {400, 200}, "40MiB": {40, 290}, "1GiB": {1024, 150}} {
		cfg, err := config.Load(nil, map[string]string{"scrape": "localhost:9100", "scrape-memory-bytes": setting})
		if err != nil {
			t.Fatal(err)
		}
		if m := divideMemory(cfg, 1200<<20); [2]int64{m.scrape >> 20, m.reads >> 20} != want {
			t.Errorf("%s: got %+v, want %v MiB for scraping and reads", setting, m, want)
		}
	}
}

func TestSettingsOverrideMemoryShares(t *testing.T) {
	cfg, err := config.Load(nil, map[string]string{"head-bytes": "48MiB", "max-body-bytes": "32MiB", "query-cache-bytes": "0", "index-cache-bytes": "1GiB"})
	if err != nil {
		t.Fatal(err)
	}
	if m := divideMemory(cfg, 460<<20); m.head != 48<<20 || m.bodies != 256<<20 || m.queryCache != 0 || m.indexCache != 1<<30 || m.series < 80<<20 {
		t.Errorf("%+v", m)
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

func TestSpareBytesIgnoresGarbage(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(4 << 30))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	e := &environment{cfg: &config.Config{MaxBodyBytes: 32 << 20}}
	previousRequest := make([]byte, 128<<20)
	runtime.GC()
	runtime.KeepAlive(previousRequest)
	stale, _ := e.SpareBytes(0)
	if free, _ := e.SpareBytes(stale + 64<<20); free < stale+64<<20 {
		t.Errorf("%d bytes are free, and %d were while 128 MiB more were in use", free, stale)
	}
}
