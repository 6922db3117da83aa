package kafka

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/textfile"
	"github.com/strandline-db/strandline/wal/vfs"
)

// dialTimeout is the default of the client library.
const dialTimeout = 10 * time.Second

func usesTLS(c *config.Kafka) bool { return c.TLS || c.TLSCA != "" || c.TLSCert != "" }

// tlsDialer connects with the last valid certificates, so that renewing them requires no restart.
type tlsDialer struct {
	cas     *vfs.CertLoader[vfs.CertBundle]  // nil selects the CAs of the system
	keyPair *vfs.CertLoader[tls.Certificate] // nil without a client certificate
}

func newTLSDialer(c *config.Kafka, log *slog.Logger) (*tlsDialer, error) {
	d := &tlsDialer{}
	if c.TLSCA != "" {
		d.cas = vfs.NewBundleLoader(c.TLSCA, log)
		d.cas.ReadFile = textfile.Read // This setting also accepts compressed and UTF-16 files.
		if err := d.cas.Load(); err != nil {
			return nil, fmt.Errorf("kafka-tls-ca: %w", err)
		}
	}
	if c.TLSCert != "" {
		d.keyPair = vfs.NewKeyPairLoader(c.TLSCert, c.TLSKey, log)
		if err := d.keyPair.Load(); err != nil {
			return nil, fmt.Errorf("kafka-tls-cert and kafka-tls-key: %w", err)
		}
	}
	return d, nil
}

func (d *tlsDialer) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if d.cas != nil {
		conf.RootCAs = d.cas.Current().Pool
	}
	if d.keyPair != nil {
		conf.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return d.keyPair.Current(), nil }
	}
	dialer := &tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: conf}
	return dialer.DialContext(ctx, network, address)
}
