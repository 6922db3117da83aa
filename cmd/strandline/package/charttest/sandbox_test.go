package charttest

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// sandbox is the root directory, the network namespace and the only container of a pod.
type sandbox struct {
	pod, root, ip, log string
	netns              string // empty with the host network
	command, env       []string
	hosts              []byte
	secrets            []mountedSecret
	secretsSynced      time.Time

	cmd                 *exec.Cmd
	exited              chan struct{}
	starts              int
	degraded            bool // the last probe succeeded without a quorum
	ready               bool
	started             time.Time
	readiness, liveness probeState
	backOffUntil        time.Time
	terminateAt         time.Time
	signaled            bool
}

func newSandbox(ctx context.Context, c *controlPlane, pod *corev1.Pod) (*sandbox, error) {
	id := c.sandboxes.Add(1)
	s := &sandbox{pod: pod.Name, root: c.path(fmt.Sprint("pods/", id)), log: c.logPath(pod.Namespace, cmp.Or(pod.Labels[batchv1.JobNameLabel], pod.Name))}
	setup := fmt.Sprintf("mkdir -p %s %s; ", s.root, filepath.Dir(s.log))
	// Both commands create a mount namespace, so the mounts end with the container.
	if pod.Spec.HostNetwork {
		s.ip = hostAddress(pod.Spec.NodeName)
		s.command = []string{"unshare", "--mount"}
	} else {
		s.ip = fmt.Sprintf("10.88.%d.%d", 1+id/250, 1+id%250)
		s.netns = fmt.Sprint("pod", id)
		s.command = []string{"ip", "netns", "exec", s.netns}
		setup += fmt.Sprintf("ip netns add %[1]s; ip link add %[1]s type veth peer name eth0 netns %[1]s; ip link set %[1]s master br0 up; "+
			"ip -n %[1]s addr add %[2]s/16 dev eth0; ip -n %[1]s link set eth0 up; ip -n %[1]s link set lo up", s.netns, s.ip)
	}

	container := &pod.Spec.Containers[0]
	program, script, err := prepareImage(container.Image)
	if err != nil {
		return nil, err
	}
	script = fmt.Sprintf("cd %s; mkdir -p proc; mount -t proc proc proc\n", s.root) + script
	user := fmt.Sprintf("%d:%d", *pod.Spec.SecurityContext.RunAsUser, *pod.Spec.SecurityContext.RunAsGroup)
	for _, m := range container.VolumeMounts {
		for i := range pod.Spec.Volumes {
			if v := &pod.Spec.Volumes[i]; v.Name == m.Name {
				commands, err := s.prepareVolume(ctx, c, pod, v, filepath.Join(s.root, m.MountPath), user)
				if err != nil {
					return nil, err
				}
				script += commands
			}
		}
	}
	script += fmt.Sprintf(`exec chroot --userspec=%s . %s "$@"`, user, program)
	s.command = append(s.command, "sh", "-ec", script, "sh")
	s.env = []string{"PATH=" + os.Getenv("PATH")}
	if limit := container.Resources.Limits.Memory().Value(); limit > 0 {
		s.env = append(s.env, fmt.Sprint("GOMEMLIMIT=", limit))
	}
	for _, from := range container.EnvFrom {
		secret, err := c.client.CoreV1().Secrets(pod.Namespace).Get(ctx, from.SecretRef.Name, metav1.GetOptions{})
		if err != nil {
			return nil, err
		}
		for name, value := range secret.Data {
			s.env = append(s.env, name+"="+string(value))
		}
	}
	var variables []string
	for _, e := range container.Env {
		switch from := e.ValueFrom; {
		case from == nil:
		case from.ConfigMapKeyRef != nil: // the chart's references are optional
			configMap, err := c.client.CoreV1().ConfigMaps(pod.Namespace).Get(ctx, from.ConfigMapKeyRef.Name, metav1.GetOptions{})
			if err == nil {
				e.Value = configMap.Data[from.ConfigMapKeyRef.Key]
			} else if !apierrors.IsNotFound(err) {
				return nil, err
			}
		default:
			e.Value = s.field(pod, from.FieldRef.FieldPath)
		}
		s.env = append(s.env, e.Name+"="+e.Value)
		variables = append(variables, "$("+e.Name+")", e.Value)
	}
	for _, arg := range container.Args {
		s.command = append(s.command, strings.NewReplacer(variables...).Replace(arg))
	}
	return s, shell(setup)
}

// field implements the downward API.
func (s *sandbox) field(pod *corev1.Pod, path string) string {
	kind, key, _ := strings.Cut(strings.TrimSuffix(path, "']"), "['")
	return map[string]string{"metadata.name": pod.Name, "metadata.namespace": pod.Namespace, "metadata.labels": pod.Labels[key], "status.podIP": s.ip}[kind]
}

// prepareVolume writes the files of a volume to dir, and returns the shell commands that complete the mount.
func (s *sandbox) prepareVolume(ctx context.Context, c *controlPlane, pod *corev1.Pod, v *corev1.Volume, dir, user string) (commands string, _ error) {
	core, files := c.client.CoreV1(), map[string][]byte{}
	switch {
	case v.EmptyDir != nil, v.HostPath != nil: // a simulated host has no files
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
		if secret.Immutable == nil || !*secret.Immutable {
			s.secrets = append(s.secrets, mountedSecret{name: secret.Name, dir: dir, version: secret.ResourceVersion})
		}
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
	return "", publishFiles(dir, "initial", files)
}

func (s *sandbox) start() error {
	log, err := os.OpenFile(s.log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd, exited := exec.Command(s.command[0], s.command[1:]...), make(chan struct{})
	cmd.Env, cmd.Stdout, cmd.Stderr = s.env, log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	go func() {
		_ = cmd.Wait() // the result is in ProcessState
		close(exited)
	}()
	s.cmd, s.exited, s.ready, s.started = cmd, exited, false, time.Now()
	s.liveness = probeState{probed: s.started}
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

func podURL(ip string) string { return "http://" + ip + ":9595" }
