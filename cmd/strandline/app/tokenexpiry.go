package app

import (
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/server/auth"
)

// tokenNotifications reports the tokens that have expired or that expire within certWarningPeriod.
func tokenNotifications(tokens []auth.Token, now time.Time, add notifyFunc) {
	for _, t := range tokens {
		switch at, since := t.Expires.UTC().Format(time.RFC3339), t.Expires.Add(-certWarningPeriod); {
		case t.Expires.IsZero() || now.Before(since):
		case now.Before(t.Expires):
			add(fmt.Sprintf("The token %q expires at %s. Give its clients a new token, and then remove it.", t.Name, at), since)
		default:
			add(fmt.Sprintf("The token %q expired at %s and is rejected. Give its clients a new token, and then remove it.", t.Name, at), t.Expires)
		}
	}
}

// tokenExpiry exports the expiry times of the tokens in effect.
type tokenExpiry struct {
	desc    *prometheus.Desc
	reloads *reloadStatus
}

func newTokenExpiry(r *reloadStatus) tokenExpiry {
	return tokenExpiry{prometheus.NewDesc("strandline_token_expiry_timestamp_seconds",
		"Earliest expiry time of the tokens with a name, in Unix seconds.", []string{"name"}, nil), r}
}

// Describe implements prometheus.Collector.
func (e tokenExpiry) Describe(ch chan<- *prometheus.Desc) { ch <- e.desc }

// Collect implements prometheus.Collector.
func (e tokenExpiry) Collect(ch chan<- prometheus.Metric) {
	earliest := map[string]time.Time{}
	for _, t := range e.reloads.current().Tokens {
		if at, ok := earliest[t.Name]; !t.Expires.IsZero() && (!ok || t.Expires.Before(at)) {
			earliest[t.Name] = t.Expires
		}
	}
	for name, at := range earliest {
		ch <- prometheus.MustNewConstMetric(e.desc, prometheus.GaugeValue, float64(at.Unix()), name)
	}
}
