package app

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"

	"github.com/strandline-db/strandline/server/auth"
	"github.com/strandline-db/strandline/server/config"
)

func TestTokenExpiryIsReported(t *testing.T) {
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	tokens := []auth.Token{{Name: "never"}, {Name: "a", Expires: now.AddDate(0, 0, 15)}, {Name: "a", Expires: now.AddDate(0, 0, 14)}, {Name: "b", Expires: now}}
	var texts []string
	for _, p := range tokenProblems(tokens, now) {
		texts = append(texts, strings.Split(p.Text(), ".")[0])
	}
	require.Equal(t, []string{`The token "a" expires at 2030-01-15T00:00:00Z`, `The token "b" expired at 2030-01-01T00:00:00Z and is rejected`}, texts)

	reloads := newReloadStatus(&config.Config{Tokens: tokens[:3]}, prometheus.NewRegistry())
	require.Equal(t, float64(now.AddDate(0, 0, 14).Unix()), testutil.ToFloat64(newTokenExpiry(reloads)))
}

// issueCertificate returns a certificate that ca has signed, or a CA if ca is nil.
func issueCertificate(t *testing.T, ca *tls.Certificate, c *x509.Certificate) *tls.Certificate {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	c.NotAfter, c.IsCA, c.BasicConstraintsValid = time.Now().Add(time.Hour), ca == nil, true
	if ca == nil {
		ca = &tls.Certificate{Leaf: c, PrivateKey: private}
	}
	der, err := x509.CreateCertificate(rand.Reader, c, ca.Leaf, public, ca.PrivateKey)
	require.NoError(t, err)
	leaf, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private, Leaf: leaf}
}

func TestClientCertificates(t *testing.T) {
	named := func(name string, groups ...string) *x509.Certificate {
		return &x509.Certificate{Subject: pkix.Name{CommonName: name, Organization: groups}}
	}
	save := func(kind string, der []byte) string {
		file := filepath.Join(t.TempDir(), "file.pem")
		require.NoError(t, os.WriteFile(file, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
		return file
	}
	ca := issueCertificate(t, nil, named("CA"))
	caFile := save("CERTIFICATE", ca.Leaf.Raw)
	own := issueCertificate(t, ca, &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}})
	key, err := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	require.NoError(t, err)
	c, err := config.Load(fmt.Appendf(nil, `tokens: [{name: t, sha256: "%x", role: read}]
client-certificates: [{subject: agent, role: write}, {subject: "spiffe://example/a", role: write}, {group: staff, role: read}]`, sha256.Sum256([]byte("t"))),
		testFlags(t.TempDir(), "tls-cert", save("CERTIFICATE", own.Leaf.Raw), "tls-key", save("PRIVATE KEY", key), "tls-client-ca", caFile, "cors-origin", ".*"))
	require.NoError(t, err)
	addr, _ := runServer(t, Config{Log: t.Output(), Settings: func() (*config.Config, error) { return c, nil }})

	roots := x509.NewCertPool()
	roots.AddCert(ca.Leaf)
	// statuses returns those of a write and a read, or 0 if the connection fails.
	statuses := func(cert *tls.Certificate, header http.Header) (codes [2]int) {
		client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots,
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return cert, nil }}}}
		for i, path := range []string{"import", "query?query=m"} {
			req, err := http.NewRequest(http.MethodPost, "https://"+addr+"/api/v1/"+path, strings.NewReader("m 1\n"))
			require.NoError(t, err)
			req.Header = header.Clone()
			req.Header.Set("Content-Type", "application/x-www-form-urlencoded") // as curl sends it
			if res, err := client.Do(req); err == nil {
				_, _ = io.Copy(io.Discard, res.Body)
				res.Body.Close()
				codes[i] = res.StatusCode
			}
		}
		return codes
	}
	none, agent, ann := http.Header{}, issueCertificate(t, ca, named("agent")), issueCertificate(t, ca, named("ann", "staff"))
	require.Equal(t, [2]int{204, 403}, statuses(agent, none))
	require.Equal(t, [2]int{204, 403}, statuses(issueCertificate(t, ca, &x509.Certificate{URIs: []*url.URL{{Scheme: "spiffe", Host: "example", Path: "/a"}}}), none))
	require.Equal(t, [2]int{403, 200}, statuses(ann, none))
	elsewhere := http.Header{"Origin": {"https://elsewhere.example"}}
	require.Equal(t, [2]int{403, 200}, statuses(ann, elsewhere))
	require.Equal(t, [2]int{403, 403}, statuses(agent, elsewhere))
	get := func(path string, header http.Header) *http.Response {
		req, err := http.NewRequest(http.MethodGet, "https://"+addr+"/api/v1/"+path, nil)
		require.NoError(t, err)
		req.Header = header
		transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{*ann}}}
		res, err := transport.RoundTrip(req)
		require.NoError(t, err)
		require.NoError(t, res.Body.Close())
		return res
	}
	require.Equal(t, 401, get("live", elsewhere).StatusCode, "a WebSocket of another site")
	require.Empty(t, get("query?query=m", elsewhere).Header.Get("Access-Control-Allow-Origin"), "another site can read with the certificate")
	withToken := http.Header{"Origin": elsewhere["Origin"], "Authorization": {"Bearer t"}}
	require.NotEmpty(t, get("query?query=m", withToken).Header.Get("Access-Control-Allow-Origin"))
	require.Equal(t, [2]int{503, 403}, statuses(issueCertificate(t, ca, named("staff")), none))
	require.Equal(t, [2]int{0, 0}, statuses(issueCertificate(t, issueCertificate(t, nil, named("CA")), named("agent")), none))
	require.Equal(t, [2]int{401, 401}, statuses(&tls.Certificate{}, none))
	require.Equal(t, [2]int{403, 200}, statuses(&tls.Certificate{}, http.Header{"Authorization": {"Bearer t"}}))
	require.Equal(t, [2]int{401, 401}, statuses(agent, http.Header{"Authorization": {"Bearer wrong"}}))

	renewed := issueCertificate(t, nil, named("renewed CA"))
	require.NoError(t, os.Rename(save("CERTIFICATE", renewed.Leaf.Raw), caFile))
	newAgent := issueCertificate(t, renewed, named("agent"))
	require.Equal(t, [2]int{204, 403}, statuses(newAgent, none), "a certificate of the new CA")
	require.Equal(t, [2]int{0, 0}, statuses(agent, none), "a certificate of the replaced CA")
	require.NoError(t, os.WriteFile(caFile, nil, 0o600))
	require.Equal(t, [2]int{204, 403}, statuses(newAgent, none), "while the CA file is invalid")
}
