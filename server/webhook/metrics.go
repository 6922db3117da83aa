package webhook

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

type metrics struct {
	delivered, failed prometheus.Counter
	dropped           *prometheus.CounterVec
	local             atomic.Pointer[memoryStore] // of the LocalQueue; nil if there is none
}

func newMetrics(o *Options) (*metrics, error) {
	m := &metrics{
		delivered: prometheus.NewCounter(prometheus.CounterOpts{Name: "strandline_webhook_delivered_total", Help: "Total number of webhook messages accepted by their target."}),
		failed:    prometheus.NewCounter(prometheus.CounterOpts{Name: "strandline_webhook_failed_attempts_total", Help: "Total number of failed webhook delivery attempts; each is retried."}),
		dropped: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "strandline_webhook_dropped_total",
			Help: "Total number of webhook messages discarded because they expired, were unreadable, or their subscription was deleted."}, []string{"reason"}),
	}
	lag := prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_webhook_lag_seconds",
		Help: "Age in seconds of the oldest webhook message that has not been delivered. All nodes of a cluster report it."},
		func() float64 {
			age := oldestAge(o.Store, o.Clock.Now())
			if local := m.local.Load(); local != nil {
				age = max(age, oldestAge(local, o.Clock.Now()))
			}
			return age.Seconds()
		})
	if o.Registerer == nil {
		return m, nil
	}
	for _, c := range []prometheus.Collector{m.delivered, m.failed, m.dropped, lag} {
		if err := o.Registerer.Register(c); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// oldestAge returns the age of the oldest queued message, or 0 if there is none.
func oldestAge(s Store, now time.Time) (age time.Duration) {
	for _, b := range Backlogs(s) {
		if !b.Oldest.IsZero() {
			age = max(age, now.Sub(b.Oldest))
		}
	}
	return age
}
