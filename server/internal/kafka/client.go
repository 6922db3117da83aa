package kafka

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/textfile"
)

// dialTimeout is the default of the client library.
const dialTimeout = 10 * time.Second

// Check returns an error if a file that the settings refer to is unusable. It does not connect.
func Check(c *config.Kafka) error {
	_, err := connectionOptions(c)
	return err
}

// connectionOptions returns the options that both clients share.
func connectionOptions(c *config.Kafka) ([]kgo.Opt, error) {
	opts := []kgo.Opt{kgo.SeedBrokers(c.Brokers...), kgo.ClientID("strandline"), kgo.DisableClientMetrics()}
	if usesTLS(c) {
		if _, err := tlsConfig(c); err != nil {
			return nil, err
		}
		opts = append(opts, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			return dialTLS(ctx, c, network, address)
		}))
	}
	if c.SASLUser != "" {
		if _, err := password(c); err != nil {
			return nil, err
		}
		opts = append(opts, kgo.SASL(mechanism(c)))
	}
	return opts, nil
}

func usesTLS(c *config.Kafka) bool { return c.TLS || c.TLSCA != "" || c.TLSCert != "" }

// dialTLS reads the files for each connection, so that a renewed CA or certificate requires no restart.
func dialTLS(ctx context.Context, c *config.Kafka, network, address string) (net.Conn, error) {
	t, err := tlsConfig(c)
	if err != nil {
		return nil, err
	}
	dialer := &tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: t}
	return dialer.DialContext(ctx, network, address)
}

func tlsConfig(c *config.Kafka) (*tls.Config, error) {
	t := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.TLSCA != "" {
		pem, err := textfile.Read(c.TLSCA)
		if err != nil {
			return nil, fmt.Errorf("kafka-tls-ca: %w", err)
		}
		if t.RootCAs = x509.NewCertPool(); !t.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("kafka-tls-ca: %s contains no PEM certificate", c.TLSCA)
		}
	}
	if c.TLSCert == "" {
		return t, nil
	}
	t.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		cert, err := tls.LoadX509KeyPair(c.TLSCert, c.TLSKey)
		if err != nil {
			return nil, fmt.Errorf("kafka-tls-cert and kafka-tls-key: %w", err)
		}
		return &cert, nil
	}
	_, err := t.GetClientCertificate(nil)
	return t, err
}

func mechanism(c *config.Kafka) sasl.Mechanism {
	scramAuth := func(context.Context) (scram.Auth, error) {
		pass, err := password(c)
		return scram.Auth{User: c.SASLUser, Pass: pass}, err
	}
	switch c.SASLMechanism {
	case "SCRAM-SHA-256":
		return scram.Sha256(scramAuth)
	case "SCRAM-SHA-512":
		return scram.Sha512(scramAuth)
	}
	return plain.Plain(func(context.Context) (plain.Auth, error) {
		pass, err := password(c)
		return plain.Auth{User: c.SASLUser, Pass: pass}, err
	})
}

func password(c *config.Kafka) (string, error) {
	pass, err := textfile.Secret(c.SASLPasswordFile)
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok { // The path may be a password that was entered by mistake.
		err = pathErr.Err
	}
	if err == nil && pass == "" {
		err = errors.New("the file is empty")
	}
	if err != nil {
		return "", fmt.Errorf("kafka-sasl-password-file: %w", err)
	}
	return pass, nil
}

// clientLogger writes the messages of the Kafka client to the server log at the debug level. The
// client repeats them for every retry, and the Consumer reports the failures that persist.
type clientLogger struct{ log *slog.Logger }

// Level implements kgo.Logger.
func (l clientLogger) Level() kgo.LogLevel {
	if l.log.Enabled(context.Background(), slog.LevelDebug) {
		return kgo.LogLevelInfo
	}
	return kgo.LogLevelNone
}

// Log implements kgo.Logger.
func (l clientLogger) Log(_ kgo.LogLevel, msg string, keyvals ...any) {
	l.log.Debug("Kafka client: "+msg, keyvals...)
}
