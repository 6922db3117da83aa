package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"

	"github.com/strandline-db/strandline/wal/vfs"
)

// ErrTLS is wrapped by the errors of loading and verifying the certificates of nodes.
var ErrTLS = errors.New("cluster certificates")

// MutualTLS returns a network on which both ends must present a certificate of a CA in caFile.
//
//  1. The certificate of the dialing node must be issued for its own name.
//  2. The certificate of the listening node must be issued for the name by which it is dialed.
//  3. A node that joins a cluster knows only an address, and accepts any certificate of the CA.
//
// All three files are read again for each connection, so that they can be replaced without a restart. While they are
// invalid, their last valid content is used.
func MutualTLS(inner Network, certFile, keyFile, caFile string) (Network, error) {
	return MutualTLSFrom(inner, vfs.NewKeyPairLoader(certFile, keyFile, nil), vfs.NewBundleLoader(caFile, nil))
}

// MutualTLSFrom is like MutualTLS, for a caller that needs the log messages or the current certificates of the loaders.
func MutualTLSFrom(inner Network, keyPair *vfs.CertLoader[tls.Certificate], cas *vfs.CertLoader[vfs.CertBundle]) (Network, error) {
	m := &mutualTLS{inner: inner, keyPair: keyPair, cas: cas}
	if err := m.cas.Load(); err != nil {
		return nil, fmt.Errorf("%w: %w; specify the PEM file of the CA that signed the node certificates", ErrTLS, err)
	}
	if err := m.keyPair.Load(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrTLS, err)
	}
	return m, nil
}

type mutualTLS struct {
	inner   Network
	keyPair *vfs.CertLoader[tls.Certificate]
	cas     *vfs.CertLoader[vfs.CertBundle]
}

// currentConfig returns the configuration for either end of one connection.
func (m *mutualTLS) currentConfig() *tls.Config {
	cert := m.keyPair.Current()
	pool := m.cas.Current().Pool
	return &tls.Config{
		MinVersion: tls.VersionTLS13, RootCAs: pool, ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
		// The certificate is sent even if the peer will reject it, so that its error names the cause.
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return cert, nil },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil },
	}
}

// Listen implements Network.
func (m *mutualTLS) Listen(addr string) (net.Listener, error) {
	ln, err := m.inner.Listen(addr)
	if err != nil {
		return nil, err
	}
	conf := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return m.currentConfig(), nil }}
	return tls.NewListener(ln, conf), nil
}

// Dial implements Network.
func (m *mutualTLS) Dial(ctx context.Context, name, addr string) (net.Conn, error) {
	conn, err := m.inner.Dial(ctx, name, addr)
	if err != nil {
		return nil, err
	}
	conf := m.currentConfig()
	conf.ServerName = name
	if name == "" {
		conf.InsecureSkipVerify = true // It would also verify the name.
		conf.VerifyConnection = func(s tls.ConnectionState) error { return verifyChain(s, conf.RootCAs) }
	}
	c := tls.Client(conn, conf)
	if err := c.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("%w: %s: %w", ErrTLS, addr, err), conn.Close())
	}
	return c, nil
}

func verifyChain(s tls.ConnectionState, roots *x509.CertPool) error {
	o := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}
	for _, c := range s.PeerCertificates[1:] {
		o.Intermediates.AddCert(c)
	}
	_, err := s.PeerCertificates[0].Verify(o)
	return err
}

// CheckName compares what a dialling node calls itself with its certificate.
func CheckName(conn net.Conn, name string) error {
	c, ok := conn.(*tls.Conn)
	if !ok {
		return nil
	}
	certs := c.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return fmt.Errorf("%w: node %s presented no certificate", ErrTLS, name)
	}
	if err := certs[0].VerifyHostname(name); err != nil {
		return fmt.Errorf("%w: failed to verify the certificate of node %s: %w", ErrTLS, name, err)
	}
	return nil
}
