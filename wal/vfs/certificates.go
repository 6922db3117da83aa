package vfs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"
)

// reloadWarningInterval is the minimum time between the warnings about files that remain invalid.
const reloadWarningInterval = time.Minute

// CertLoader loads a certificate and its key, or a set of CAs, from PEM files of the operating system that can be
// replaced at any time. While the files are missing, incomplete or do not match, it keeps their last valid content.
// It is safe for concurrent use.
type CertLoader[T any] struct {
	// ReadFile returns the text of a file. It is os.ReadFile, and can be replaced before the first use.
	ReadFile func(name string) ([]byte, error)

	files   []string
	parse   func(contents [][]byte) (*T, error)
	log     *slog.Logger
	warning string

	mu struct {
		sync.Mutex
		value    *T       // nil until the files have been valid
		contents [][]byte // from which value was parsed
		warned   time.Time
	}
}

// NewKeyPairLoader returns a loader for a certificate chain and its private key. log may be nil.
func NewKeyPairLoader(certFile, keyFile string, log *slog.Logger) *CertLoader[tls.Certificate] {
	parse := func(contents [][]byte) (*tls.Certificate, error) {
		cert, err := tls.X509KeyPair(contents[0], contents[1])
		return &cert, err
	}
	return &CertLoader[tls.Certificate]{ReadFile: os.ReadFile, files: []string{certFile, keyFile}, parse: parse, log: log,
		warning: "failed to reload the TLS certificate; keeping the previous one"}
}

// CertBundle is the content of a file with at least one certificate. It must not be modified.
type CertBundle struct {
	// Pool has all certificates of the file.
	Pool *x509.CertPool
	// PEM is the text of the file.
	PEM string
	// NotAfter is the earliest expiry time of the certificates.
	NotAfter time.Time
}

// NewBundleLoader returns a loader for the certificates in a file, which are usually CAs. log may be nil.
func NewBundleLoader(file string, log *slog.Logger) *CertLoader[CertBundle] {
	parse := func(contents [][]byte) (*CertBundle, error) { return parseBundle(file, contents[0]) }
	return &CertLoader[CertBundle]{ReadFile: os.ReadFile, files: []string{file}, parse: parse, log: log,
		warning: "failed to reload the CA certificates; keeping the previous ones"}
}

// parseBundle skips the blocks that are not valid certificates, like x509.CertPool.AppendCertsFromPEM.
func parseBundle(file string, text []byte) (*CertBundle, error) {
	bundle := &CertBundle{Pool: x509.NewCertPool(), PEM: string(text)}
	count := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type != "CERTIFICATE" || len(block.Headers) > 0 {
			continue
		}
		cert, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			continue
		}
		bundle.Pool.AddCert(cert)
		if count == 0 || cert.NotAfter.Before(bundle.NotAfter) {
			bundle.NotAfter = cert.NotAfter
		}
		count++
	}
	if count == 0 {
		return nil, fmt.Errorf("%s contains no PEM certificate", file)
	}
	return bundle, nil
}

// Load reads the files, and returns an error if they are invalid. Call it before the first use, to report a mistake
// at startup.
func (l *CertLoader[T]) Load() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.loadLocked()
}

// Current reads the files, and returns their last valid content, or nil if they have never been valid. It logs an
// error instead of returning it. It parses only files that have changed, so it can be called for each connection.
// The caller must not modify the result.
func (l *CertLoader[T]) Current() *T {
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.loadLocked()
	if err != nil && l.log != nil && time.Since(l.mu.warned) >= reloadWarningInterval {
		l.mu.warned = time.Now()
		l.log.Warn(l.warning, "file", l.files[0], "err", err)
	}
	return l.mu.value
}

func (l *CertLoader[T]) loadLocked() error {
	contents, err := l.readLocked()
	if err != nil || slices.EqualFunc(contents, l.mu.contents, bytes.Equal) {
		return err
	}
	reloading := l.mu.value != nil
	// The parsers ignore an incomplete block, so a truncated file would silently lose a CA or an intermediate
	// certificate. The first load accepts it, because there is nothing better to use.
	for i, text := range contents {
		if reloading && !bytes.Equal(text, l.mu.contents[i]) && endsInsideBlock(text) {
			return fmt.Errorf("%s: %w", l.files[i], errIncompletePEM)
		}
	}
	value, err := l.parse(contents)
	if err != nil {
		return err
	}
	l.mu.value = value
	l.mu.contents = contents
	l.mu.warned = time.Time{}
	if reloading && l.log != nil {
		l.log.Info("certificate reloaded", "file", l.files[0])
	}
	return nil
}

// readLocked returns the text of each file. It does not read a pipe again, because that could block.
func (l *CertLoader[T]) readLocked() ([][]byte, error) {
	contents := make([][]byte, len(l.files))
	for i, file := range l.files {
		if l.mu.value != nil && isPipe(file) {
			contents[i] = l.mu.contents[i]
			continue
		}
		text, err := l.ReadFile(file)
		if err != nil {
			return nil, err
		}
		contents[i] = text
	}
	return contents, nil
}

func isPipe(file string) bool {
	info, err := os.Stat(file)
	return err == nil && info.Mode()&os.ModeNamedPipe != 0
}

// endsInsideBlock reports whether a PEM block begins after the last complete one.
func endsInsideBlock(text []byte) bool {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		text = rest
	}
	const begin = "-----BEGIN"
	lastLine := text[bytes.LastIndexByte(text, '\n')+1:]
	return bytes.Contains(text, []byte("\n"+begin)) || bytes.HasPrefix(text, []byte(begin)) ||
		len(lastLine) > 0 && bytes.HasPrefix([]byte(begin), lastLine)
}
