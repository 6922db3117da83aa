package app

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/strandline-db/strandline/wal/vfs"
)

const (
	certWarningPeriod = 14 * 24 * time.Hour // how long before expiry warnings begin
	certCheckInterval = 24 * time.Hour      // how often they are logged
)

// certificateExpiry returns the earliest expiry of the certificates in a PEM file, including CAs.
func certificateExpiry(file string) (time.Time, error) {
	loader := vfs.NewBundleLoader(file, nil)
	if err := loader.Load(); err != nil {
		return time.Time{}, err
	}
	return loader.Current().NotAfter, nil
}

// watchCertificates exports the expiry time of each certificate file, and logs warnings during the
// last two weeks.
func watchCertificates(reg prometheus.Registerer, log *slog.Logger, files ...string) (stop func()) {
	var set []string
	for _, file := range files {
		if file == "" || slices.Contains(set, file) { // tls-cert and cluster-tls-cert may be the same file
			continue
		}
		set = append(set, file)
		reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_certificate_expiry_timestamp_seconds",
			Help: "Earliest expiry time of the certificates in a file, in Unix seconds.", ConstLabels: prometheus.Labels{"file": file}}, func() float64 {
			end, err := certificateExpiry(file)
			if err != nil {
				return math.NaN()
			}
			return float64(end.Unix())
		}))
	}
	if len(set) == 0 {
		return func() {}
	}
	return background(func(ctx context.Context) {
		tick := time.NewTicker(certCheckInterval)
		defer tick.Stop()
		for {
			logExpiringCertificates(log, set, time.Now())
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
		}
	})
}

func logExpiringCertificates(log *slog.Logger, files []string, now time.Time) {
	for _, file := range files {
		switch end, err := certificateExpiry(file); {
		case err != nil:
			log.Warn("failed to read the expiry time of a certificate", "err", err)
		case end.Before(now):
			log.Error("a certificate has expired: connections will fail until its file is replaced", "file", file, "ended", end)
		case end.Sub(now) < certWarningPeriod:
			log.Warn("a certificate expires soon: replace its file; no restart is needed", "file", file, "ends", end)
		}
	}
}
