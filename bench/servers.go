package main

import (
	"debug/buildinfo"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/strandline-db/strandline/bench/peers"
)

// The names of servers in reports. A peer's name is followed by its version.
const (
	strandlineName = "Strandline"
	victoriaName   = "VictoriaMetrics"
	prometheusName = "Prometheus"
)

// serverFlags selects the servers to compare and locates their binaries. The peers are not looked
// up in PATH, because distributions ship other versions than those that the Makefile pins.
type serverFlags struct {
	only, serveArgs, profiles        string
	strandline, victoria, prometheus string
	port                             int
}

func (f *serverFlags) register(fs *flag.FlagSet, only string) {
	fs.StringVar(&f.only, "only", only, "comma-separated list of servers to run, in order")
	fs.StringVar(&f.serveArgs, "serve-args", "", "additional space-separated arguments for strandline serve")
	fs.StringVar(&f.profiles, "cpu-profiles", "", "existing directory in which to save CPU profiles of Strandline")
	fs.IntVar(&f.port, "port", 0, "port of the first server on 127.0.0.1; the others use the following ports (default random free ports)")
	fs.StringVar(&f.strandline, "strandline", "bin/strandline", "path of the Strandline binary")
	fs.StringVar(&f.victoria, "victoria-metrics", ".cache/peers/victoria-metrics", "path of the VictoriaMetrics binary")
	fs.StringVar(&f.prometheus, "prometheus", ".cache/bin/prometheus", "path of the Prometheus binary")
}

// prepare returns the result of specs, and a temporary directory that the caller must remove.
func (f *serverFlags) prepare(victoriaArgs ...string) (_ []peers.Spec, dir string, _ error) {
	specs, err := f.specs(victoriaArgs...)
	if err != nil {
		return nil, "", err
	}
	dir, err = os.MkdirTemp("", "strandline-bench-")
	return specs, dir, err
}

// specs returns the selected servers. victoriaArgs are additional arguments for VictoriaMetrics.
func (f *serverFlags) specs(victoriaArgs ...string) ([]peers.Spec, error) {
	var specs []peers.Spec
	for name := range strings.SplitSeq(f.only, ",") {
		var spec peers.Spec
		switch name {
		case "strandline":
			spec = peers.Strandline(f.strandline, strings.Fields(f.serveArgs)...)
			spec.Name, spec.ProfileDir = strandlineName, f.profiles
		case "victoria-metrics":
			spec = peers.VictoriaMetrics(f.victoria, victoriaArgs...)
			spec.Name = victoriaName
		case "prometheus":
			spec = peers.Prometheus(f.prometheus)
			spec.Name = prometheusName
		default:
			return nil, fmt.Errorf("unknown server %q: use strandline, victoria-metrics or prometheus", name)
		}
		var err error
		if spec.Binary, err = peers.Find(spec.Binary); err != nil {
			return nil, fmt.Errorf("%w: run `make build setup peers`", err)
		}
		if spec.Name != strandlineName {
			version, err := peerVersion(spec.Binary)
			if err != nil {
				return nil, err
			}
			spec.Name += " " + version
		}
		if f.port != 0 {
			spec.Addr = fmt.Sprintf("127.0.0.1:%d", f.port+len(specs))
		}
		specs = append(specs, spec)
	}
	return specs, nil
}

// withBaseline appends an earlier Strandline binary to the servers, unless path is empty.
func (f *serverFlags) withBaseline(specs []peers.Spec, path string) ([]peers.Spec, error) {
	if path == "" {
		return specs, nil
	}
	binary, err := peers.Find(path)
	if err != nil {
		return nil, fmt.Errorf("--baseline: %w", err)
	}
	spec := peers.Strandline(binary, strings.Fields(f.serveArgs)...)
	spec.Name = baselineName
	if f.port != 0 {
		spec.Addr = fmt.Sprintf("127.0.0.1:%d", f.port+len(specs))
	}
	return append(specs, spec), nil
}

// prometheusModuleVersion matches the module versions of Prometheus 3: v0.305.1 is release 3.5.1.
var prometheusModuleVersion = regexp.MustCompile(`^v0\.(3)0?(\d+)\.`)

// peerVersion reads the release number from the build information of a binary, because binaries
// built by `go install` print no version with --version.
func peerVersion(binary string) (string, error) {
	info, err := buildinfo.ReadFile(binary)
	if err != nil {
		return "", err
	}
	version := prometheusModuleVersion.ReplaceAllString(info.Main.Version, "v$1.$2.")
	if !strings.HasPrefix(version, "v") {
		return "", fmt.Errorf("%s has no module version: build it with `make setup peers`", binary)
	}
	return version[1:], nil
}
