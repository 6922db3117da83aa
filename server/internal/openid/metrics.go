package openid

import (
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
)

// requestCounter counts the requests to one endpoint of a provider.
type requestCounter struct{ all, failed atomic.Uint64 }

func (c *requestCounter) count(failed bool) {
	c.all.Add(1)
	if failed {
		c.failed.Add(1)
	}
}

func descriptions() (all, failed *prometheus.Desc) {
	labels := []string{"issuer", "endpoint"}
	all = prometheus.NewDesc("strandline_oidc_requests_total",
		"Total number of requests to an OpenID Connect provider, by endpoint: keys (including discovery), token or userinfo.", labels, nil)
	failed = prometheus.NewDesc("strandline_oidc_request_failures_total",
		"Total number of requests that failed because an OpenID Connect provider was unavailable or rejected the client secret.", labels, nil)
	return all, failed
}

// DescribeMetrics sends the descriptions of the metrics of any Provider.
func DescribeMetrics(ch chan<- *prometheus.Desc) {
	all, failed := descriptions()
	ch <- all
	ch <- failed
}

// CollectMetrics sends the numbers of requests to the provider.
func (p *Provider) CollectMetrics(ch chan<- prometheus.Metric) {
	all, failed := descriptions()
	for endpoint, c := range map[string]*requestCounter{"keys": &p.keys, "token": &p.token, "userinfo": &p.userInfo} {
		ch <- prometheus.MustNewConstMetric(all, prometheus.CounterValue, float64(c.all.Load()), p.issuer, endpoint)
		ch <- prometheus.MustNewConstMetric(failed, prometheus.CounterValue, float64(c.failed.Load()), p.issuer, endpoint)
	}
}
