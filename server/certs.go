package server

import (
	"crypto/tls"
	"log/slog"
	"sync"
	"time"

	"github.com/strandline-db/strandline/wal/clock"
	"github.com/strandline-db/strandline/wal/vfs"
)

// certCheck is the minimum time between two reads of a certificate's files, because any client can start a handshake.
const certCheck = 5 * time.Second

// Certificate is a TLS certificate that is reloaded when its files change. It is safe for
// concurrent use.
type Certificate struct {
	loader *vfs.CertLoader[tls.Certificate]
	clock  clock.Clock
	mu     struct {
		sync.Mutex
		cert    *tls.Certificate
		checked time.Time
	}
}

// LoadCertificate reads a certificate chain and its key from PEM files. A nil logger discards
// messages, and a nil clock selects the system clock.
func LoadCertificate(certFile, keyFile string, log *slog.Logger, c clock.Clock) (*Certificate, error) {
	if c == nil {
		c = clock.Real{}
	}
	r := &Certificate{loader: vfs.NewKeyPairLoader(certFile, keyFile, log), clock: c}
	return r, r.Reload()
}

// Reload reads the files immediately. On error, the previous certificate remains in use.
func (r *Certificate) Reload() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.loader.Load(); err != nil {
		return err
	}
	r.refreshLocked()
	return nil
}

func (r *Certificate) refreshLocked() {
	r.mu.cert = r.loader.Current()
	r.mu.checked = r.clock.Now()
}

// TLS returns a listener configuration that presents this certificate.
func (r *Certificate) TLS() *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS12, NextProtos: []string{"http/1.1"}, GetCertificate: r.get}
}

// get returns the certificate for a handshake.
func (r *Certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.clock.Now().Sub(r.mu.checked) >= certCheck {
		r.refreshLocked()
	}
	return r.mu.cert, nil
}
