package peers

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
)

// ErrNotFound reports a program that is neither at the path given nor in PATH.
var ErrNotFound = errors.New("peers: program not found")

// Spec says how one kind of server is run.
type Spec struct {
	Name   string
	Binary string
	Ready  string // path that answers 200 once the server serves
	Query  string // extra query parameters for exact answers about recent data
	Addr   string // to listen on; "": any free port of 127.0.0.1
	// ProfileDir, if set, is an existing directory in which CPU profiles of the running server are saved.
	ProfileDir string
	// Wrapper, if set, is a command that runs the server in the same process, such as that of Network.Command.
	Wrapper []string
	// Dial, if set, connects to the server for the readiness check.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	args func(dir, addr string) ([]string, error)
}

// WithArgs returns the same server with additional command-line arguments.
func (s Spec) WithArgs(extra ...string) Spec {
	base := s.args
	s.args = func(dir, addr string) ([]string, error) {
		args, err := base(dir, addr)
		return append(args, extra...), err
	}
	return s
}

// Strandline runs the built binary, with extra appended to its arguments.
func Strandline(binary string, extra ...string) Spec {
	return Spec{Name: "strandline", Binary: binary, Ready: "/-/ready", Query: "&nocache=1", args: func(dir, addr string) ([]string, error) {
		// Without min-free-bytes there is no ballast file, which would count as stored data.
		return append([]string{"serve", "--data", filepath.Join(dir, "data"), "--listen", addr, "--min-free-bytes=0"}, extra...), nil
	}}
}

// VictoriaMetrics runs a single-node VictoriaMetrics, with extra appended to its arguments. It
// hides the last 30 s from queries unless told otherwise.
func VictoriaMetrics(binary string, extra ...string) Spec {
	return Spec{Name: "victoria-metrics", Binary: binary, Ready: "/health", Query: "&latency_offset=1ms&nocache=1",
		args: func(dir, addr string) ([]string, error) {
			return append([]string{"-storageDataPath=" + filepath.Join(dir, "data"), "-httpListenAddr=" + addr}, extra...), nil
		}}
}

// Prometheus runs a Prometheus that takes remote-write and scrapes nothing.
func Prometheus(binary string) Spec { return PrometheusWithConfig(binary, "global: {}\n") }

// PrometheusWithConfig is like Prometheus, with the given contents of prometheus.yml.
func PrometheusWithConfig(binary, contents string) Spec {
	return Spec{Name: "prometheus", Binary: binary, Ready: "/-/ready", args: func(dir, addr string) ([]string, error) {
		config := filepath.Join(dir, "prometheus.yml")
		if err := os.WriteFile(config, []byte(contents), 0o644); err != nil {
			return nil, err
		}
		return []string{"--config.file=" + config, "--storage.tsdb.path=" + filepath.Join(dir, "data"),
			"--web.listen-address=" + addr, "--web.enable-remote-write-receiver"}, nil
	}}
}

// Find returns the path of a program: the first of candidates that exists, looked up in PATH where
// it has no slash.
func Find(candidates ...string) (string, error) {
	for _, c := range candidates {
		if c == "" {
			continue
		}
		if path, err := exec.LookPath(c); err == nil {
			return filepath.Abs(path)
		}
	}
	return "", fmt.Errorf("%w: %q", ErrNotFound, candidates)
}

// DirBytes returns the disk space taken by the files below dir, in bytes, as du counts it.
func DirBytes(dir string) (int64, error) {
	var total int64
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil {
			return err
		}
		n, err := allocated(path)
		total += n
		return err
	})
	return total, err
}
