package kafka

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/strandline-db/strandline/server/config"
	"github.com/strandline-db/strandline/server/textfile"
)

// Check returns an error if a file that the settings refer to is unusable. It does not connect.
func Check(c *config.Kafka) error {
	_, err := connectionOptions(c, nil)
	return err
}

// connectionOptions returns the options that both clients share. log may be nil.
func connectionOptions(c *config.Kafka, log *slog.Logger) ([]kgo.Opt, error) {
	opts := []kgo.Opt{kgo.SeedBrokers(c.Brokers...), kgo.ClientID("strandline"), kgo.DisableClientMetrics()}
	if usesTLS(c) {
		dialer, err := newTLSDialer(c, log)
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.Dialer(dialer.dial))
	}
	if c.SASLUser != "" {
		if _, err := password(c); err != nil {
			return nil, err
		}
		opts = append(opts, kgo.SASL(mechanism(c)))
	}
	return opts, nil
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
