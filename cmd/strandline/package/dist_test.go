package dist

import (
	"bytes"
	"crypto/x509"
	"debug/buildinfo"
	"flag"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/stretchr/testify/require"
)

var folder = flag.String("dist", "", "folder that `make dist` filled; `make dist-test` gives it")

// released returns the one released file for this machine whose name has the pattern.
func released(t *testing.T, pattern string) string {
	t.Helper()
	if *folder == "" {
		t.Skip("`make dist-test` runs this")
	}
	found, err := filepath.Glob(filepath.Join(*folder, pattern))
	if err != nil || len(found) != 1 {
		t.Fatalf("%s: %v %v", pattern, found, err)
	}
	return found[0]
}

// command runs a program to its end, and returns what it wrote.
func command(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}

// systemCopy returns a root folder that shows this machine's system, and keeps changes to itself.
func systemCopy(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	mount := func(args ...string) {
		t.Helper()
		command(t, "mount", args...)
		t.Cleanup(func() { command(t, "umount", "--lazy", args[len(args)-1]) })
	}
	mount("-t", "tmpfs", "tmpfs", dir)
	root := filepath.Join(dir, "root")
	for _, name := range []string{"upper", "work", "root"} {
		if err := os.Mkdir(filepath.Join(dir, name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	mount("-t", "overlay", "overlay", "-o", "lowerdir=/,upperdir="+dir+"/upper,workdir="+dir+"/work", root)
	mount("--rbind", "/dev", root+"/dev")
	mount("-t", "proc", "proc", root+"/proc")
	return root
}

// tryServer starts the server in a root folder as a user of it, writes to it, asks it, and stops it.
func tryServer(t *testing.T, root string, user *syscall.Credential, args ...string) {
	t.Helper()
	command(t, "ip", "link", "set", "lo", "up")
	var log bytes.Buffer
	cmd := &exec.Cmd{
		Path: args[0], Args: args, Dir: "/", Env: []string{}, Stdout: &log, Stderr: &log,
		SysProcAttr: &syscall.SysProcAttr{Chroot: root, Credential: user},
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- cmd.Wait() }()
	const server = "http://127.0.0.1:9595"
	for status := 0; status != http.StatusOK; time.Sleep(50 * time.Millisecond) {
		select {
		case err := <-ended:
			t.Fatalf("the server ended: %v\n%s", err, log.String())
		default:
		}
		if resp, err := http.Get(server + "/-/ready"); err == nil {
			status = resp.StatusCode
			resp.Body.Close()
		}
	}
	post(t, server+"/api/v1/import/prometheus", "temperature{room=\"kitchen\"} 21.5\n")
	answer := post(t, server+"/api/v1/query?query="+url.QueryEscape(`temperature{room="kitchen"}`), "")
	if !strings.Contains(answer, `"21.5"`) {
		t.Errorf("what was written is not there: %s", answer)
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err != nil {
		t.Errorf("%v\n%s", err, log.String())
	}
}

// credential returns the numbers of a user, who must not be root, and of a group.
func credential(t *testing.T, user, group string) *syscall.Credential {
	t.Helper()
	uid, err := strconv.ParseUint(strings.TrimSpace(user), 10, 32)
	gid, groupErr := strconv.ParseUint(strings.TrimSpace(group), 10, 32)
	if err != nil || groupErr != nil || uid == 0 || gid == 0 {
		t.Fatalf("user %q, group %q: %v %v", user, group, err, groupErr)
	}
	return &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}
}

func post(t *testing.T, to, body string) string {
	t.Helper()
	resp, err := http.Post(to, "text/plain", strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode/100 != 2 {
		t.Fatalf("%s: %s %v %s", to, resp.Status, err, answer)
	}
	return string(answer)
}

func TestChecksums(t *testing.T) {
	sums := released(t, "SHA256SUMS")
	cmd := exec.Command("sha256sum", "--check", "--strict", "--quiet", sums)
	cmd.Dir = *folder
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestSBOM(t *testing.T) {
	platform := runtime.GOOS + "-" + runtime.GOARCH
	binary := released(t, "strandline-"+platform)
	info, err := buildinfo.ReadFile(binary)
	require.NoError(t, err)
	require.Equal(t, os.Getenv("GOTOOLCHAIN"), info.GoVersion)
	require.NotEmpty(t, info.Deps)

	sbom, err := os.ReadFile(released(t, "strandline-sbom-"+platform+".cdx.json"))
	require.NoError(t, err)
	checksum, _, _ := strings.Cut(command(t, "sha256sum", binary), " ")
	require.Contains(t, string(sbom), checksum)
	for _, module := range info.Deps {
		require.Contains(t, string(sbom), `"name": "`+module.Path+`"`)
	}
}

// install brings a package into a copy of this machine's system, by a command of that.
func install(t *testing.T, pkg string, installer ...string) (in func(...string) string) {
	t.Helper()
	if _, err := exec.LookPath(installer[0]); err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatal(err)
		}
		t.Skip(err)
	}
	root := systemCopy(t)
	in = func(args ...string) string {
		t.Helper()
		return command(t, "chroot", append([]string{root}, args...)...)
	}
	command(t, "cp", pkg, root+"/package")
	in(append(installer, "/package")...)
	tryInstalled(t, root, in)
	return in
}

// tryInstalled runs what a package has installed, as the unit says.
func tryInstalled(t *testing.T, root string, in func(...string) string) {
	t.Helper()
	for path, want := range map[string]string{
		"/var/lib/strandline":            "strandline:strandline 750",
		"/etc/strandline/strandline.yml": "root:strandline 640",
		"/usr/bin/strandline":            "root:root 755",
	} {
		if got := strings.TrimSpace(in("stat", "--format", "%U:%G %a", path)); got != want {
			t.Errorf("%s is %s, not %s", path, got, want)
		}
	}
	in("zgrep", "--quiet", "--ignore-case", "^.TH .*strandline", "/usr/share/man/man1/strandline.1.gz")
	in("bash", "-c", ". /usr/share/bash-completion/completions/strandline")
	if _, err := exec.LookPath("systemd-analyze"); err == nil {
		if out := in("systemd-analyze", "verify", "--recursive-errors=no", "strandline.service"); out != "" {
			t.Errorf("the unit has faults: %s", out)
		}
	}
	user := credential(t, in("id", "--user", "strandline"), in("id", "--group", "strandline"))
	unit, err := os.ReadFile(root + "/usr/lib/systemd/system/strandline.service")
	if err != nil {
		t.Fatal(err)
	}
	_, start, _ := strings.Cut(string(unit), "\nExecStart=")
	start, _, _ = strings.Cut(start, "\n")
	tryServer(t, root, user, strings.Fields(start)...)
}

const ownSetting = "retention: 2y"

func TestDebianPackage(t *testing.T) {
	in := install(t, released(t, "strandline_*_"+runtime.GOARCH+".deb"), "dpkg", "--path-include=*", "--install") // slim systems leave out manual pages
	in("bash", "-c", "echo '"+ownSetting+"' >>/etc/strandline/strandline.yml")
	in("dpkg", "--install", "/package")
	in("dpkg", "--remove", "strandline")
	tryKept(t, in)
}

func TestRPMPackage(t *testing.T) {
	arch := map[string]string{"amd64": "x86_64", "arm64": "aarch64"}[runtime.GOARCH]
	in := install(t, released(t, "strandline-*."+arch+".rpm"), "rpm", "--install", "--nodeps")
	in("bash", "-c", "echo '"+ownSetting+"' >>/etc/strandline/strandline.yml")
	in("rpm", "--upgrade", "--force", "--nodeps", "/package")
	tryKept(t, in)
}

// tryKept looks for a user's settings and data after an upgrade, or a removal.
func tryKept(t *testing.T, in func(...string) string) {
	t.Helper()
	in("grep", "--quiet", ownSetting, "/etc/strandline/strandline.yml")
	in("test", "-e", "/var/lib/strandline/FORMAT")
}

func TestImage(t *testing.T) {
	img, err := tarball.ImageFromPath(released(t, "strandline-image-"+runtime.GOARCH+".tar"), nil)
	if err != nil {
		t.Fatal(err)
	}
	file, err := img.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	root := t.TempDir()
	files := mutate.Extract(img)
	defer files.Close()
	unpack := exec.Command("tar", "--extract", "--preserve-permissions", "--numeric-owner", "--directory", root)
	unpack.Stdin = files
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	roots, err := os.ReadFile(root + "/etc/ssl/certs/ca-certificates.crt")
	if err != nil || !x509.NewCertPool().AppendCertsFromPEM(roots) {
		t.Errorf("no authorities: %v", err)
	}
	user, group, _ := strings.Cut(file.Config.User, ":")
	args := slices.Concat(file.Config.Entrypoint, file.Config.Cmd, []string{"--insecure"})
	tryServer(t, root, credential(t, user, group), args...)
}
