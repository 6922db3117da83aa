package kafka

import (
	"compress/gzip"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/strandline-db/strandline/server/config"
)

func writeFile(t *testing.T, text string) string {
	file := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// mutualTLS returns a server configuration, and a file with its self-signed certificate and key.
func mutualTLS(t *testing.T) (*tls.Config, string) {
	_, key, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	require.NoError(t, err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	text := append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})...)
	c := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{cert}, PrivateKey: key}}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool()}
	c.ClientCAs.AppendCertsFromPEM(text)
	return c, writeFile(t, string(text))
}

func TestTLSAndSASL(t *testing.T) {
	t.Parallel()
	for _, mechanism := range []string{"PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
		t.Run(mechanism, func(t *testing.T) {
			t.Parallel()
			server, cert := mutualTLS(t)
			b := newBroker(t, kfake.SeedTopics(1, "t"), kfake.TLS(server), kfake.EnableSASL(), kfake.Superuser(mechanism, "ann", "secret-right"))
			passwordFile := writeFile(t, "secret-wrong\n")
			flags := []string{"kafka-topics", "t=prometheus", "kafka-tls-cert", cert, "kafka-tls-key", cert,
				"kafka-sasl-mechanism", mechanism, "kafka-sasl-user", "ann", "kafka-sasl-password-file", passwordFile}
			untrusting := b.newNode(flags...).start()
			untrusting.awaitProblem("certificate signed by unknown authority")
			untrusting.stop()

			n := b.newNode(append(flags, "kafka-tls-ca", cert)...).start()
			n.awaitProblem("check kafka-tls and the kafka-sasl settings")
			require.NotContains(t, n.logged()+fmt.Sprint(n.Problems()), "secret-")
			n.stop()

			n = b.newNode(append(flags, "kafka-tls-ca", cert)...)
			require.NoError(t, os.WriteFile(passwordFile, []byte("\ufeffsecret-right\r\n"), 0o600))
			b.producer = b.client(n.start().connection...)
			b.produce(record("t", 0, "a 1"))
			n.awaitSamples("a 1 5000")
			n.awaitMetric(n.metrics.up, 1)
			require.NotContains(t, n.logged(), "secret-")
		})
	}
}

func TestRenewedCAIsUsed(t *testing.T) {
	t.Parallel()
	server, cert := mutualTLS(t)
	b := newBroker(t, kfake.SeedTopics(1, "t"), kfake.TLS(server))
	other := httptest.NewTLSServer(nil)
	other.Close()
	ca := writeFile(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: other.Certificate().Raw})))
	n := b.newNode("kafka-topics", "t=prometheus", "kafka-tls-cert", cert, "kafka-tls-key", cert, "kafka-tls-ca", ca).start()
	n.awaitProblem("certificate signed by unknown authority")

	require.NoError(t, os.Symlink(cert, ca+".new"))
	require.NoError(t, os.Rename(ca+".new", ca))
	n.awaitMetric(n.metrics.up, 1)
}

func TestCAFileIsReadLikeOtherTextFiles(t *testing.T) {
	_, file := mutualTLS(t)
	text, err := os.ReadFile(file)
	require.NoError(t, err)
	var compressed strings.Builder
	w := gzip.NewWriter(&compressed)
	_, err = w.Write(text)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	for name, contents := range map[string]string{
		"gzip":             compressed.String(),
		"byte-order mark":  "\ufeff" + string(text),
		"carriage returns": strings.ReplaceAll(string(text), "\n", "\r"),
	} {
		require.NoError(t, Check(&config.Kafka{TLSCA: writeFile(t, contents)}), name)
	}
}

func TestConnectionsSucceedDuringRotation(t *testing.T) {
	t.Parallel()
	read := func(file string) string {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		return string(text)
	}
	server, trustedFile := mutualTLS(t)
	_, untrustedFile := mutualTLS(t)
	trusted, untrusted := read(trustedFile), read(untrustedFile)
	b := newBroker(t, kfake.SeedTopics(1, "t"), kfake.TLS(server))
	c := &config.Kafka{Brokers: b.ListenAddrs(), TLSCert: writeFile(t, trusted), TLSKey: writeFile(t, trusted), TLSCA: writeFile(t, trusted)}
	options, err := connectionOptions(c, nil)
	require.NoError(t, err)
	connect := func(cert, key, ca string) error {
		for file, text := range map[string]string{c.TLSCert: cert, c.TLSKey: key, c.TLSCA: ca} {
			require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		}
		return b.client(options...).Ping(t.Context())
	}
	require.NoError(t, connect(untrusted[:100], trusted, trusted), "with half a certificate")
	require.NoError(t, connect(untrusted, trusted, trusted), "with a new certificate and the old key")
	require.NoError(t, connect(untrusted, untrusted[:len(untrusted)-40], trusted), "with half a key")
	require.NoError(t, connect(trusted, trusted, trusted[:100]), "with half a CA")
	require.Error(t, connect(untrusted, untrusted, trusted), "a complete pair must be used, although the broker rejects this one")
}

func TestCheckNamesUnusableFile(t *testing.T) {
	empty := writeFile(t, "")
	for want, c := range map[string]*config.Kafka{
		"kafka-tls-ca: ":                         {TLSCA: empty},
		"kafka-tls-cert and kafka-tls-key: ":     {TLSCert: empty, TLSKey: empty},
		"kafka-sasl-password-file: the file is":  {SASLUser: "ann", SASLPasswordFile: empty},
		"kafka-sasl-password-file: no such file": {SASLUser: "ann", SASLPasswordFile: "secret"},
	} {
		require.ErrorContains(t, Check(c), want)
	}
}
