package main

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	certSoon  = 14 * 24 * time.Hour // before its end a certificate is told of in the log,
	certCheck = 24 * time.Hour      // this often
)

// errNoCertificate: a PEM file has no certificate.
var errNoCertificate = errors.New("there is no certificate in it")

// certificateEnd returns when the first certificate of a PEM file ends, be it that of an authority.
func certificateEnd(file string) (end time.Time, err error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return end, err
	}
	for {
		var b *pem.Block
		if b, data = pem.Decode(data); b == nil {
			break
		}
		if b.Type != "CERTIFICATE" {
			continue
		}
		cert, err := x509.ParseCertificate(b.Bytes)
		if err != nil {
			return end, fmt.Errorf("%s: %w", file, err)
		}
		if end.IsZero() || cert.NotAfter.Before(end) {
			end = cert.NotAfter
		}
	}
	if end.IsZero() {
		return end, fmt.Errorf("%s: %w", file, errNoCertificate)
	}
	return end, nil
}

// watchCertificates shows when each certificate ends, as its file says, and warns in the log for
// two weeks before; the result ends that and waits.
func watchCertificates(reg prometheus.Registerer, log *slog.Logger, files ...string) func() {
	var set []string
	for _, file := range files {
		if file == "" || slices.Contains(set, file) { // one may serve clients and nodes
			continue
		}
		set = append(set, file)
		reg.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "strandline_certificate_expiry_timestamp_seconds",
			Help: "When the first certificate of a file ends.", ConstLabels: prometheus.Labels{"file": file}}, func() float64 {
			end, err := certificateEnd(file)
			if err != nil {
				return math.NaN()
			}
			return float64(end.Unix())
		}))
	}
	if len(set) == 0 {
		return func() {}
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		tick := time.NewTicker(certCheck)
		defer tick.Stop()
		for {
			warnOfCertificates(log, set, time.Now())
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
		}
	}()
	return func() { cancel(); <-done }
}

func warnOfCertificates(log *slog.Logger, files []string, now time.Time) {
	for _, file := range files {
		switch end, err := certificateEnd(file); {
		case err != nil:
			log.Warn("can't tell when a certificate ends", "err", err)
		case end.Before(now):
			log.Error("a certificate has ended: connections fail until its file is replaced", "file", file, "ended", end)
		case end.Sub(now) < certSoon:
			log.Warn("a certificate ends soon: replace its file, which needs no restart", "file", file, "ends", end)
		}
	}
}
