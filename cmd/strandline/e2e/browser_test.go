package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/fasthttp/websocket"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// headlessShell is Chromium without its own user interface, which would take 40% of the CPU time. Debian's script of the same
// name starts it as a child, which Pdeathsig would not reach.
const headlessShell = "/usr/lib/chromium/chromium-headless-shell"

// browser is the Chromium that all tests share. The first test that needs it starts it, and TestMain stops it.
var browser chromium

type chromium struct {
	dir  string // for the profile and the log
	once sync.Once
	cmd  *exec.Cmd
	err  error
}

func (c *chromium) start(path string) error {
	log, err := os.Create(filepath.Join(c.dir, "chromium.log"))
	if err != nil {
		return err
	}
	defer log.Close()

	cmd := exec.Command(path, "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--disable-breakpad", "--disable-background-networking",
		"--disable-features=SpareRendererForSitePerProcess",
		// The windows of concurrent tests cover each other.
		"--disable-backgrounding-occluded-windows", "--disable-renderer-backgrounding", "--disable-background-timer-throttling",
		"--remote-debugging-port=0", "--user-data-dir="+filepath.Join(c.dir, "profile"), "about:blank")
	cmd.Stdout, cmd.Stderr = log, log
	// Pdeathsig stops the browser if the tests panic or time out. It applies to the starting thread, which therefore never exits.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	started := make(chan error)
	go func() {
		runtime.LockOSThread()
		// As root, the browser would raise its priority and starve the servers. It inherits this thread's capabilities.
		_ = unix.Prctl(unix.PR_CAPBSET_DROP, unix.CAP_SYS_NICE, 0, 0, 0)
		started <- cmd.Start()
		select {}
	}()
	if err := <-started; err != nil {
		return err
	}
	c.cmd = cmd
	return nil
}

// stop kills all processes of the browser, if it was started.
func (c *chromium) stop() {
	if c.cmd != nil {
		_ = syscall.Kill(-c.cmd.Process.Pid, syscall.SIGKILL)
		_ = c.cmd.Wait() // reports the signal
	}
}

// devTools returns the address of the DevTools server, and the path of the browser's own endpoint.
func (c *chromium) devTools(t *testing.T) (host, path string) {
	t.Helper()

	program := need(t, "apt-get install chromium-headless-shell", func() (string, error) { return exec.LookPath(headlessShell) })
	c.once.Do(func() { c.err = c.start(program) })
	require.NoError(t, c.err)
	await(t, "the browser", func() error {
		b, err := os.ReadFile(filepath.Join(c.dir, "profile", "DevToolsActivePort"))
		lines := strings.Fields(string(b))
		if len(lines) != 2 {
			log, _ := os.ReadFile(filepath.Join(c.dir, "chromium.log"))
			return errors.Join(err, fmt.Errorf("it is not listening:\n%s", log))
		}
		host, path = "127.0.0.1:"+lines[0], lines[1]
		return nil
	})
	return host, path
}

// connect opens a DevTools connection until the test ends.
func connect(t *testing.T, url string) *tab {
	t.Helper()
	ws, _, err := websocket.DefaultDialer.DialContext(t.Context(), url, nil)
	require.NoError(t, err)
	t.Cleanup(func() { _ = ws.Close() })
	return &tab{t: t, ws: ws}
}

// newSignedOutTab opens an empty page in a new browser context, which has its own cookies, storage and cache.
func newSignedOutTab(t *testing.T) *tab {
	t.Helper()
	host, path := browser.devTools(t)
	control := connect(t, "ws://"+host+path)
	var created struct{ BrowserContextID, TargetID string }
	require.NoError(t, json.Unmarshal(control.call("Target.createBrowserContext", nil), &created))
	inContext := map[string]any{"browserContextId": created.BrowserContextID}
	t.Cleanup(func() { control.call("Target.disposeBrowserContext", inContext) })
	target := control.call("Target.createTarget", map[string]any{"url": "about:blank", "browserContextId": created.BrowserContextID})
	require.NoError(t, json.Unmarshal(target, &created))

	p := connect(t, "ws://"+host+"/devtools/page/"+created.TargetID)
	p.cookies = func() json.RawMessage { return control.call("Storage.getCookies", inContext) }
	p.call("Page.enable", nil)
	p.call("Emulation.setFocusEmulationEnabled", map[string]any{"enabled": true}) // only one window has the real focus
	p.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": watch})
	return p
}
