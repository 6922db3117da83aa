package s3

import (
	"context"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// caBundle is the file AWS_CA_BUNDLE as a SecretReader of Prometheus' HTTP client. While the file is missing or
// invalid, it returns the last valid content. It is safe for concurrent use.
type caBundle struct {
	name    string
	log     *slog.Logger
	warning rate.Sometimes

	mu struct {
		sync.Mutex
		pem string // the last valid content
	}
}

// openCABundle fails if the file is missing or invalid.
func openCABundle(name string, log *slog.Logger) (*caBundle, *x509.CertPool, error) {
	pem, err := os.ReadFile(name)
	if err != nil {
		return nil, nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
	}
	b := &caBundle{name: name, log: log, warning: rate.Sometimes{Interval: time.Minute}}
	roots, err := b.parse(pem)
	if err != nil {
		return nil, nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
	}
	b.mu.pem = string(pem)
	return b, roots, nil
}

func (b *caBundle) parse(pem []byte) (*x509.CertPool, error) {
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("%s contains no PEM certificate", b.name)
	}
	return roots, nil
}

// Fetch implements SecretReader. It never fails.
func (b *caBundle) Fetch(context.Context) (string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.reloadLocked(); err != nil {
		b.warning.Do(func() { b.log.Warn("failed to reload AWS_CA_BUNDLE; keeping the previous certificates", "err", err) })
	}
	return b.mu.pem, nil
}

func (b *caBundle) reloadLocked() error {
	pem, err := os.ReadFile(b.name)
	if err != nil || string(pem) == b.mu.pem {
		return err
	}
	if _, err := b.parse(pem); err != nil {
		return err
	}
	b.mu.pem = string(pem)
	return nil
}

// Description implements SecretReader.
func (b *caBundle) Description() string { return b.name }

// Immutable implements SecretReader.
func (*caBundle) Immutable() bool { return false }
