package app

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	certWarningPeriod = 14 * 24 * time.Hour // how long before expiry warnings begin
	certCheckInterval = 24 * time.Hour      // how often they are logged
)

// certificateWatch reports when the certificates in use expire. It does not read their files, because the server keeps
// an old certificate while its replacement is invalid. It is safe for concurrent use.
type certificateWatch struct {
	log  *slog.Logger
	desc *prometheus.Desc

	mu struct {
		sync.Mutex
		expiry map[string]func() time.Time // by file
	}
}

func newCertificateWatch(log *slog.Logger) *certificateWatch {
	w := &certificateWatch{log: log}
	w.desc = prometheus.NewDesc("strandline_certificate_expiry_timestamp_seconds",
		"Earliest expiry time of the certificates in use that were loaded from a file, in Unix seconds.", []string{"file"}, nil)
	w.mu.expiry = map[string]func() time.Time{}
	return w
}

// addChain watches the certificate chain that current returns, which must have been loaded.
func (w *certificateWatch) addChain(file string, current func() *tls.Certificate) {
	w.add(file, func() (end time.Time) {
		for _, der := range current().Certificate {
			cert, err := x509.ParseCertificate(der)
			if err == nil && (end.IsZero() || cert.NotAfter.Before(end)) {
				end = cert.NotAfter
			}
		}
		return end
	})
}

// addListener watches the certificate that a configuration from server.Certificate presents.
func (w *certificateWatch) addListener(file string, listener *tls.Config) {
	w.addChain(file, func() *tls.Certificate {
		cert, _ := listener.GetCertificate(nil) // It never fails.
		return cert
	})
}

// addCAs watches the CAs of a loader, which must have been loaded.
func (w *certificateWatch) addCAs(file string, cas *vfs.CertLoader[vfs.CertBundle]) {
	w.add(file, func() time.Time { return cas.Current().NotAfter })
}

func (w *certificateWatch) add(file string, expiry func() time.Time) {
	w.logExpiry(file, expiry(), time.Now())
	w.mu.Lock()
	defer w.mu.Unlock()
	other := w.mu.expiry[file] // Several settings can have the same file.
	if other == nil {
		w.mu.expiry[file] = expiry
		return
	}
	w.mu.expiry[file] = func() time.Time { return time.Unix(min(other().Unix(), expiry().Unix()), 0) }
}

func (w *certificateWatch) files() map[string]func() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return maps.Clone(w.mu.expiry)
}

// Describe implements prometheus.Collector.
func (w *certificateWatch) Describe(ch chan<- *prometheus.Desc) { ch <- w.desc }

// Collect implements prometheus.Collector.
func (w *certificateWatch) Collect(ch chan<- prometheus.Metric) {
	for file, expiry := range w.files() {
		ch <- prometheus.MustNewConstMetric(w.desc, prometheus.GaugeValue, float64(expiry().Unix()), file)
	}
}

// run repeats the warnings about expiring certificates until ctx is canceled.
func (w *certificateWatch) run(ctx context.Context) {
	tick := time.NewTicker(certCheckInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		for file, expiry := range w.files() {
			w.logExpiry(file, expiry(), time.Now())
		}
	}
}

func (w *certificateWatch) logExpiry(file string, end, now time.Time) {
	switch {
	case end.Before(now):
		w.log.Error("a certificate has expired: connections will fail until its file is replaced", "file", file, "ended", end)
	case end.Sub(now) < certWarningPeriod:
		w.log.Warn("a certificate expires soon: replace its file; no restart is needed", "file", file, "ends", end)
	}
}
