package promconfig

import (
	"cmp"
	"net/http"
	"time"

	commonconfig "github.com/prometheus/common/config"
	"github.com/prometheus/prometheus/config"

	"github.com/strandline-db/strandline/server/internal/nolinger"
)

// WithDialer returns a copy of c whose clients connect with dial, as do those of the jobs that are added to it.
func (c *Config) WithDialer(dial commonconfig.DialContextFunc) (_ *Config, err error) {
	out := *c
	out.dial = dial
	out.Clients = map[string]*http.Client{}
	for name, job := range c.Jobs {
		if out.Clients[name], err = newJobClient(job, dial); err != nil {
			return nil, redactError(err)
		}
	}
	out.Alerting.Entries = nil
	for _, original := range c.Alerting.Entries {
		entry := *original
		if entry.Client, err = newAlertmanagerClient(entry.Config, dial); err != nil {
			return nil, redactError(err)
		}
		out.Alerting.Entries = append(out.Alerting.Entries, &entry)
	}
	return &out, nil
}

func newJobClient(job *config.ScrapeConfig, dial commonconfig.DialContextFunc) (*http.Client, error) {
	return commonconfig.NewClientFromConfig(job.HTTPClientConfig, job.JobName, commonconfig.WithDialContextFunc(dial))
}

func newAlertmanagerClient(entry *config.AlertmanagerConfig, dial commonconfig.DialContextFunc) (*http.Client, error) {
	client, err := commonconfig.NewClientFromConfig(entry.HTTPClientConfig, "alertmanager", commonconfig.WithDialContextFunc(nolinger.Dialer(dial)))
	if err != nil {
		return nil, err
	}
	client.Timeout = time.Duration(cmp.Or(entry.Timeout, config.DefaultAlertmanagerConfig.Timeout))
	return client, nil
}
