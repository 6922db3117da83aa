package scrapeloop

import (
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/prometheus/config"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/scrape"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/internal/scrapepage"
)

// slowVerdict is a Storage that needs time to attribute a failure to the target, as a cluster does.
type slowVerdict struct{}

func (s slowVerdict) Begin(*Target, time.Time) Transaction { return s }
func (slowVerdict) Missed(*Target, int)                    {}
func (slowVerdict) Time() time.Time                        { return time.Now() }
func (slowVerdict) Reserve(int64) error                    { return nil }
func (slowVerdict) Commit(*scrapepage.Result)              {}

func (slowVerdict) Skip(*scrapepage.Result) bool {
	time.Sleep(2 * time.Second)
	return false
}

func TestDurationExcludesReachabilityCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		job := &config.ScrapeConfig{}
		target := &Target{Target: scrape.NewTarget(labels.FromStrings("instance", "a"), job, nil, nil)}
		var current atomic.Pointer[settings]
		current.Store(&settings{Job: Job{Config: job}, err: errors.New("failed")})
		s := &shared{Options: Options{Storage: slowVerdict{}}, ctx: t.Context(), metrics: newMetrics()}
		page := scrapepage.NewPool(1<<20).NewPage(target.Target, job)

		newLoop(s, &current, slog.New(slog.DiscardHandler), target).scrape(page, time.Now(), time.Now())
		require.Equal(t, scrape.HealthBad, target.Health())
		require.Zero(t, target.LastScrapeDuration())
	})
}
