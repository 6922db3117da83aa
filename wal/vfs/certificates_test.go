package vfs

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// selfSigned returns a certificate that expires in the given year, and its key. Each year has another key.
func selfSigned(t testing.TB, year int) (cert, key []byte) {
	seed := bytes.Repeat([]byte{byte(year)}, ed25519.SeedSize)
	private := ed25519.NewKeyFromSeed(seed)
	template := &x509.Certificate{NotAfter: time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)}
	certDER, err := x509.CreateCertificate(bytes.NewReader(seed), template, template, private.Public(), private)
	require.NoError(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	require.NoError(t, err)
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certDER}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
}

func writePEM(t testing.TB, file string, parts ...[]byte) {
	require.NoError(t, os.WriteFile(file, slices.Concat(parts...), 0o600))
}

func TestKeyPairRotation(t *testing.T) {
	oldCert, oldKey := selfSigned(t, 2040)
	newCert, newKey := selfSigned(t, 2041)
	intermediate, _ := selfSigned(t, 2042)
	certFile, keyFile := filepath.Join(t.TempDir(), "cert"), filepath.Join(t.TempDir(), "key")
	var log strings.Builder
	loader := NewKeyPairLoader(certFile, keyFile, slog.New(slog.NewTextHandler(&log, nil)))
	require.ErrorIs(t, loader.Load(), os.ErrNotExist)
	writePEM(t, certFile, oldCert)
	writePEM(t, keyFile, oldKey)
	require.NoError(t, loader.Load())
	old := loader.Current()
	require.Equal(t, 2040, old.Leaf.NotAfter.Year())
	require.Same(t, old, loader.Current(), "unchanged files must not be parsed again")
	require.Empty(t, log.String())

	for name, files := range map[string][2][]byte{
		"empty certificate":  {nil, oldKey},
		"half a certificate": {newCert[:len(newCert)/2], oldKey},
		"half a key":         {newCert, newKey[:len(newKey)/2]},
		"half a chain":       {slices.Concat(newCert, intermediate[:len(intermediate)/2]), newKey},
		"old key":            {newCert, oldKey},
		"old certificate":    {oldCert, newKey},
	} {
		writePEM(t, certFile, files[0])
		writePEM(t, keyFile, files[1])
		require.Error(t, loader.Load(), name)
		require.Same(t, old, loader.Current(), name)
	}
	require.Contains(t, log.String(), "failed to reload the TLS certificate")

	writePEM(t, certFile, newCert, intermediate)
	writePEM(t, keyFile, newKey)
	require.Equal(t, 2041, loader.Current().Leaf.NotAfter.Year())
	require.Len(t, loader.Current().Certificate, 2)
	require.Equal(t, 1, strings.Count(log.String(), "certificate reloaded"))
}

func TestTruncatedBundleIsNotUsed(t *testing.T) {
	first, _ := selfSigned(t, 2041)
	second, _ := selfSigned(t, 2040)
	file := filepath.Join(t.TempDir(), "ca")
	writePEM(t, file, first, second)
	loader := NewBundleLoader(file, nil)
	complete := loader.Current()
	require.Equal(t, 2040, complete.NotAfter.Year())
	for size := 1; size < len(second)-1; size++ { // the final line break is optional
		writePEM(t, file, first, second[:size])
		require.Same(t, complete, loader.Current(), "with %d bytes of the second certificate", size)
	}
	require.NoError(t, NewBundleLoader(file, nil).Load(), "without an earlier content, the complete certificates are used")

	writePEM(t, file, []byte("# a comment\n"), first, []byte("# ----- the end -----\n"))
	require.Equal(t, 2041, loader.Current().NotAfter.Year(), "a CA that was removed must no longer be trusted")
}

// FuzzParseBundle checks that a bundle has the same certificates as a pool of the standard library.
func FuzzParseBundle(f *testing.F) {
	cert, key := selfSigned(f, 2040)
	f.Add(slices.Concat(key, cert))
	f.Add(slices.Concat(cert, cert[:100]))
	f.Add(key)
	f.Fuzz(func(t *testing.T, text []byte) {
		endsInsideBlock(text)
		want := x509.NewCertPool()
		found := want.AppendCertsFromPEM(text)
		bundle, err := parseBundle("file", text)
		require.Equal(t, found, err == nil)
		require.True(t, err != nil || bundle.Pool.Equal(want))
	})
}
