package charttest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// sandbox is the root directory, the network namespace and the only container of a pod.
type sandbox struct {
	pod, root, netns, ip, log string
	command, env              []string
	hosts                     []byte

	cmd             *exec.Cmd
	exited          chan struct{}
	starts          int
	degraded        bool // the last probe succeeded without a quorum
	ready           bool
	started, probed time.Time
	failures        int32 // consecutive failed probes
	terminateAt     time.Time
	signaled        bool
}

func newSandbox(ctx context.Context, c *controlPlane, pod *corev1.Pod) (*sandbox, error) {
	id := c.sandboxes.Add(1)
	s := &sandbox{pod: pod.Name, root: c.path(fmt.Sprint("pods/", id)), netns: fmt.Sprint("pod", id),
		log: c.logPath(pod.Namespace, cmp.Or(pod.Labels[batchv1.JobNameLabel], pod.Name)), ip: fmt.Sprintf("10.88.%d.%d", 1+id/250, 1+id%250)}
	container := &pod.Spec.Containers[0]
	program := *binary
	if strings.HasSuffix(container.Image, ":released") {
		program = *releasedBinary
	}
	// The mounts exist only in the mount namespace that `ip netns exec` creates.
	script := fmt.Sprintf("cd %s; touch strandline; mount --bind %s strandline; mkdir -p proc; mount -t proc proc proc\n", s.root, program)
	user := fmt.Sprintf("%d:%d", *pod.Spec.SecurityContext.RunAsUser, *pod.Spec.SecurityContext.RunAsGroup)
	for _, m := range container.VolumeMounts {
		for i := range pod.Spec.Volumes {
			if v := &pod.Spec.Volumes[i]; v.Name == m.Name {
				commands, err := prepareVolume(ctx, c, pod, v, filepath.Join(s.root, m.MountPath), user)
				if err != nil {
					return nil, err
				}
				script += commands
			}
		}
	}
	script += fmt.Sprintf(`exec chroot --userspec=%s . /strandline "$@"`, user)
	s.command = []string{"netns", "exec", s.netns, "sh", "-ec", script, "sh"}
	s.env = []string{"PATH=" + os.Getenv("PATH"), fmt.Sprint("GOMEMLIMIT=", container.Resources.Limits.Memory().Value())}
	var variables []string
	for _, e := range container.Env {
		if e.ValueFrom != nil {
			e.Value = field(pod, e.ValueFrom.FieldRef.FieldPath)
		}
		s.env, variables = append(s.env, e.Name+"="+e.Value), append(variables, "$("+e.Name+")", e.Value)
	}
	for _, arg := range container.Args {
		s.command = append(s.command, strings.NewReplacer(variables...).Replace(arg))
	}
	return s, shell(fmt.Sprintf("mkdir -p %[3]s; ip netns add %[1]s; ip link add %[1]s type veth peer name eth0 netns %[1]s; ip link set %[1]s master br0 up; "+
		"ip -n %[1]s addr add %[2]s/16 dev eth0; ip -n %[1]s link set eth0 up; ip -n %[1]s link set lo up", s.netns, s.ip, filepath.Dir(s.log)))
}

// field implements the downward API.
func field(pod *corev1.Pod, path string) string {
	kind, key, _ := strings.Cut(strings.TrimSuffix(path, "']"), "['")
	return map[string]string{"metadata.name": pod.Name, "metadata.namespace": pod.Namespace, "metadata.labels": pod.Labels[key]}[kind]
}

// prepareVolume writes the files of a volume to dir, and returns the shell commands that complete the mount.
func prepareVolume(ctx context.Context, c *controlPlane, pod *corev1.Pod, v *corev1.Volume, dir, user string) (commands string, _ error) {
	core, files := c.client.CoreV1(), map[string][]byte{}
	switch {
	case v.EmptyDir != nil:
		return fmt.Sprintf("mkdir -p %[1]s; chown %[2]s %[1]s\n", dir, user), nil
	case v.PersistentVolumeClaim != nil:
		claim, err := core.PersistentVolumeClaims(pod.Namespace).Get(ctx, v.PersistentVolumeClaim.ClaimName, metav1.GetOptions{})
		if err != nil {
			return "", err
		}
		return fmt.Sprintf("mkdir -p %[1]s/lost+found %[2]s; chown %[3]s %[1]s; mount --bind %[1]s %[2]s\n", c.path("volumes/"+string(claim.UID)), dir, user), nil
	case v.Secret != nil:
		secret, err := core.Secrets(pod.Namespace).Get(ctx, v.Secret.SecretName, metav1.GetOptions{})
		if err != nil {
			return "", err
		}
		files = secret.Data
	case v.ConfigMap != nil:
		configMap, err := core.ConfigMaps(pod.Namespace).Get(ctx, v.ConfigMap.Name, metav1.GetOptions{})
		if err != nil {
			return "", err
		}
		for name, text := range configMap.Data {
			files[name] = []byte(text)
		}
	case v.Projected != nil: // the service account; its kubeconfig replaces the in-cluster configuration
		token, err := core.ServiceAccounts(pod.Namespace).CreateToken(ctx, pod.Spec.ServiceAccountName, &authenticationv1.TokenRequest{}, metav1.CreateOptions{})
		if err != nil {
			return "", err
		}
		files = map[string][]byte{"token": []byte(token.Status.Token), "ca.crt": c.ca, "kubeconfig": kubeconfig("ca.crt", token.Status.Token)}
	default:
		return "", fmt.Errorf("volume %s has an unsupported type", v.Name)
	}
	var err error
	for name, data := range files { // in the layout of a kubelet
		err = errors.Join(err, writeFile(filepath.Join(dir, "..1", name), data), os.Symlink("..data/"+name, filepath.Join(dir, name)))
	}
	return "", errors.Join(err, os.Symlink("..1", filepath.Join(dir, "..data")))
}

func (s *sandbox) start() error {
	log, err := os.OpenFile(s.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd, exited := exec.Command("ip", s.command...), make(chan struct{})
	cmd.Env, cmd.Stdout, cmd.Stderr = s.env, log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() {
		_ = cmd.Wait() // the result is in ProcessState
		close(exited)
	}()
	s.cmd, s.exited, s.ready, s.started = cmd, exited, false, time.Now()
	s.starts++
	return nil
}

func (s *sandbox) running() bool {
	select {
	case <-s.exited:
		return false
	default:
		return s.cmd != nil
	}
}

func (s *sandbox) kill() {
	if s.running() {
		_ = s.cmd.Process.Kill() // it may have exited
		<-s.exited
	}
}

func (s *sandbox) url() string { return podURL(s.ip) }

func podURL(ip string) string { return "http://" + ip + ":9595" }
