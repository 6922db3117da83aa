package rpc

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// selfSigned returns a certificate that is its own CA, and its key, in PEM format.
func selfSigned(t *testing.T, name string) (cert, key []byte) {
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true}
	certDER, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	require.NoError(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
}

// tlsFiles is the directory with the certificates of one node.
type tlsFiles string

func (d tlsFiles) write(t *testing.T, cert, key []byte, cas ...[]byte) {
	for name, text := range map[string][]byte{"cert": cert, "key": key, "ca": slices.Concat(cas...)} {
		require.NoError(t, os.WriteFile(filepath.Join(string(d), name), text, 0o600))
	}
}

func (d tlsFiles) network(t *testing.T) Network {
	n, err := MutualTLS(TCP{}, filepath.Join(string(d), "cert"), filepath.Join(string(d), "key"), filepath.Join(string(d), "ca"))
	require.NoError(t, err)
	return n
}

// handshake connects to a listener, and returns the errors of both ends.
func handshake(t *testing.T, dialer Network, ln net.Listener, name string) error {
	accepted := make(chan error, 1)
	go func() {
		conn, err := ln.Accept()
		if err == nil {
			defer conn.Close()
			err = conn.(*tls.Conn).HandshakeContext(t.Context())
		}
		accepted <- err
	}()
	conn, err := dialer.Dial(t.Context(), name, ln.Addr().String())
	if err == nil {
		defer conn.Close()
	}
	return errors.Join(err, <-accepted)
}

func TestCAIsReplacedWithoutRestart(t *testing.T) {
	oldCert, oldKey := selfSigned(t, "n")
	newCert, newKey := selfSigned(t, "n")
	server, client := tlsFiles(t.TempDir()), tlsFiles(t.TempDir())
	server.write(t, oldCert, oldKey, oldCert)
	client.write(t, oldCert, oldKey, oldCert)
	ln, err := server.network(t).Listen("127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	dialer := client.network(t)
	connect := func(name string) error { return handshake(t, dialer, ln, name) }
	require.NoError(t, connect("n"), "with the old CA")

	server.write(t, newCert, newKey, oldCert, newCert)
	require.Error(t, connect("n"), "by name, before the client trusts the new CA")
	require.Error(t, connect(""), "by address, before the client trusts the new CA")

	client.write(t, oldCert, oldKey, oldCert, newCert)
	require.NoError(t, connect("n"), "by name, while both trust both CAs")
	require.NoError(t, connect(""), "by address, while both trust both CAs")

	server.write(t, newCert, newKey, newCert)
	require.Error(t, connect("n"), "with an old certificate, after the server has removed its CA")

	client.write(t, newCert, newKey, newCert)
	require.NoError(t, connect("n"), "with the new CA")
}

func TestConnectionsSucceedDuringRotation(t *testing.T) {
	oldCert, oldKey := selfSigned(t, "n")
	newCert, newKey := selfSigned(t, "n")
	node := tlsFiles(t.TempDir())
	node.write(t, oldCert, oldKey, newCert, oldCert)
	network := node.network(t)
	ln, err := network.Listen("127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()

	node.write(t, newCert[:len(newCert)/2], oldKey, newCert, oldCert)
	require.NoError(t, handshake(t, network, ln, "n"), "with half a certificate")
	node.write(t, newCert, oldKey, newCert, oldCert)
	require.NoError(t, handshake(t, network, ln, "n"), "with a new certificate and the old key")
	node.write(t, newCert, newKey[:len(newKey)/2], newCert, oldCert)
	require.NoError(t, handshake(t, network, ln, "n"), "with half a key")
	node.write(t, oldCert, oldKey, newCert, oldCert[:len(oldCert)/2])
	require.NoError(t, handshake(t, network, ln, "n"), "with a CA file that ends inside the CA in use")
	require.NoError(t, os.RemoveAll(string(node)))
	require.NoError(t, handshake(t, network, ln, "n"), "without files")

	require.NoError(t, os.Mkdir(string(node), 0o700))
	node.write(t, newCert, newKey, newCert)
	require.NoError(t, handshake(t, network, ln, "n"), "after the rotation")
	other := tlsFiles(t.TempDir())
	other.write(t, newCert, newKey, oldCert)
	require.Error(t, handshake(t, other.network(t), ln, "n"), "the node must no longer present its old certificate")
}
