package main

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
)

// TestCertificateEnds: the end of a certificate is shown, and told in the log from two weeks before.
func TestCertificateEnds(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	if err := makeCerts(dir, []string{"n1"}, false, io.Discard); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "n1.crt")
	end, err := certificateEnd(file)
	if left := time.Until(end); err != nil || left > certLife || left < certLife-time.Hour {
		t.Fatalf("it ends at %s: %v", end, err)
	}
	for _, c := range []struct {
		at   time.Time
		want string
	}{
		{end.Add(-certSoon - time.Minute), ""},
		{end.Add(-certSoon + time.Minute), "a certificate ends soon"},
		{end.Add(time.Minute), "a certificate has ended"},
	} {
		var log bytes.Buffer
		warnOfCertificates(slog.New(slog.NewTextHandler(&log, nil)), []string{file}, c.at)
		if !strings.Contains(log.String(), c.want) || (c.want == "") != (log.Len() == 0) {
			t.Errorf("at %s the log has %q, want %q", c.at, log.String(), c.want)
		}
	}

	reg := prometheus.NewRegistry()
	watchCertificates(reg, slog.New(slog.DiscardHandler), "", file, file)()
	if got := testutil.CollectAndCount(reg, "strandline_certificate_expiry_timestamp_seconds"); got != 1 {
		t.Errorf("%d metrics, want 1", got)
	}
	if err := os.WriteFile(file, []byte("none"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := certificateEnd(file); err == nil {
		t.Error("a file without a certificate has an end")
	}
}
