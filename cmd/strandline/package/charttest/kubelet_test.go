package charttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const restartDelay = 2 * time.Second

// kubelet stands in for the scheduler, the kubelets and cluster DNS of one namespace. It honors readiness
// and liveness probes, preStop hooks and restart policies, and updates mounted Secrets. It ignores resource limits.
type kubelet struct {
	*controlPlane
	namespace string
	mu        struct {
		sync.Mutex
		sandboxes map[types.UID]*sandbox
		down      map[string]bool     // pods whose containers must not run
		hosts     map[string][]string // addresses by DNS name
		stops     []stop
	}
}

// stop records that a running server was asked to terminate.
type stop struct {
	pod         string
	othersReady int
}

func startKubelet(t *testing.T, c *controlPlane, namespace string) *kubelet {
	k := &kubelet{controlPlane: c, namespace: namespace}
	k.mu.sandboxes, k.mu.down = map[types.UID]*sandbox{}, map[string]bool{}
	var wg sync.WaitGroup
	wg.Go(func() {
		for last := ""; t.Context().Err() == nil; time.Sleep(500 * time.Millisecond) {
			if err := k.sync(t.Context()); err != nil && err.Error() != last {
				last = err.Error()
				t.Logf("kubelet: %v", err)
			}
		}
	})
	t.Cleanup(func() {
		wg.Wait()
		for _, s := range k.mu.sandboxes {
			s.kill()
		}
		logs, _ := filepath.Glob(c.logPath(namespace, "*"))
		for _, log := range logs {
			logTail(t, log, 30)
		}
	})
	return k
}

func (k *kubelet) sync(ctx context.Context) error {
	pods, err := k.client.CoreV1().Pods(k.namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	var errs []error
	for uid, s := range k.mu.sandboxes {
		if !slices.ContainsFunc(pods.Items, func(p corev1.Pod) bool { return p.UID == uid }) {
			s.kill()
			if s.netns != "" {
				errs = append(errs, shell("ip netns del "+s.netns))
			}
			delete(k.mu.sandboxes, uid)
		}
	}
	for i := range pods.Items {
		errs = append(errs, k.syncPodLocked(ctx, &pods.Items[i]))
	}
	return errors.Join(append(errs, k.syncHostsLocked(ctx))...)
}

func (k *kubelet) syncPodLocked(ctx context.Context, pod *corev1.Pod) (err error) {
	pods := k.client.CoreV1().Pods(k.namespace)
	s := k.mu.sandboxes[pod.UID]
	switch {
	case pod.DeletionTimestamp != nil && (s == nil || !s.running()):
		if pod.Status.Phase != corev1.PodSucceeded && pod.Status.Phase != corev1.PodFailed {
			pod.Status.Phase, pod.Status.Conditions = corev1.PodFailed, nil
			if _, err := pods.UpdateStatus(ctx, pod, metav1.UpdateOptions{}); err != nil {
				return err
			}
		}
		return pods.Delete(ctx, pod.Name, metav1.DeleteOptions{GracePeriodSeconds: new(int64(0)), Preconditions: &metav1.Preconditions{UID: &pod.UID}})
	case pod.Spec.NodeName == "":
		return k.schedule(ctx, pod)
	case s == nil:
		if s, err = newSandbox(ctx, k.controlPlane, pod); err != nil {
			return err
		}
		k.mu.sandboxes[pod.UID] = s
		if err := s.setHosts(k.mu.hosts); err != nil {
			return err
		}
	}
	switch {
	case pod.DeletionTimestamp != nil:
		k.terminateLocked(pod, s)
	case s.running():
		s.probeLiveness(ctx, &pod.Spec.Containers[0])
		err = s.syncSecrets(ctx, k.client.CoreV1().Secrets(k.namespace))
	case k.mu.down[pod.Name], s.backingOff(): // it must not start yet
	case s.starts == 0, pod.Spec.RestartPolicy == corev1.RestartPolicyAlways && time.Since(s.started) > restartDelay:
		err = s.start()
	}
	return errors.Join(err, k.reportStatus(ctx, pod, s))
}

// schedule binds a pod to the host with its ordinal or to that of its DaemonSet, once its volumes exist and its host port is free.
func (k *kubelet) schedule(ctx context.Context, pod *corev1.Pod) error {
	for _, v := range pod.Spec.Volumes {
		if v.PersistentVolumeClaim != nil {
			claim, err := k.client.CoreV1().PersistentVolumeClaims(k.namespace).Get(ctx, v.PersistentVolumeClaim.ClaimName, metav1.GetOptions{})
			if err != nil || claim.DeletionTimestamp != nil {
				return err
			}
		}
	}
	ordinal, _ := strconv.Atoi(pod.Labels[appsv1.PodIndexLabel])
	host := fmt.Sprint("host-", ordinal)
	if owner := metav1.GetControllerOf(pod); owner != nil && owner.Kind == "DaemonSet" {
		host = pod.Spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution.NodeSelectorTerms[0].MatchFields[0].Values[0]
	}
	if pod.Spec.HostNetwork {
		others, err := k.client.CoreV1().Pods("").List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + host})
		if err != nil {
			return err
		}
		for i := range others.Items {
			other := &others.Items[i].Spec
			if other.HostNetwork && other.Containers[0].Ports[0].ContainerPort == pod.Spec.Containers[0].Ports[0].ContainerPort {
				return nil
			}
		}
	}
	return k.client.CoreV1().Pods(k.namespace).Bind(ctx, &corev1.Binding{
		ObjectMeta: metav1.ObjectMeta{Name: pod.Name, UID: pod.UID},
		Target:     corev1.ObjectReference{Kind: "Node", Name: host},
	}, metav1.CreateOptions{})
}

// terminateLocked sends SIGTERM after the preStop hook.
func (k *kubelet) terminateLocked(pod *corev1.Pod, s *sandbox) {
	if s.terminateAt.IsZero() {
		s.terminateAt = time.Now()
		if hooks := pod.Spec.Containers[0].Lifecycle; hooks != nil {
			s.terminateAt = s.terminateAt.Add(time.Duration(hooks.PreStop.Sleep.Seconds) * time.Second)
		}
		if pod.Spec.RestartPolicy == corev1.RestartPolicyAlways {
			event := stop{pod: pod.Name}
			for _, other := range k.mu.sandboxes {
				if other.ready && other.running() && other.terminateAt.IsZero() {
					event.othersReady++
				}
			}
			k.mu.stops = append(k.mu.stops, event)
		}
	}
	if !s.signaled && !time.Now().Before(s.terminateAt) {
		s.signaled = true
		_ = s.cmd.Process.Signal(syscall.SIGTERM) // it may have exited
	}
}

// reportStatus probes a pod and updates its status.
func (k *kubelet) reportStatus(ctx context.Context, pod *corev1.Pod, s *sandbox) error {
	s.probeReadiness(ctx, &pod.Spec.Containers[0])
	phase, ready := corev1.PodRunning, corev1.ConditionFalse
	if s.ready {
		ready = corev1.ConditionTrue
	}
	if pod.Spec.RestartPolicy == corev1.RestartPolicyNever && s.starts > 0 && !s.running() {
		if phase = corev1.PodFailed; s.cmd.ProcessState.Success() {
			phase = corev1.PodSucceeded
		}
	}
	var containers []corev1.ContainerStatus
	if s.backingOff() {
		containers = []corev1.ContainerStatus{{Name: pod.Spec.Containers[0].Name, RestartCount: int32(s.starts - 1),
			State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}}}
	}
	if pod.Status.Phase == phase && len(pod.Status.ContainerStatuses) == len(containers) &&
		slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == ready }) {
		return nil
	}
	pod.Status.Phase, pod.Status.PodIP, pod.Status.PodIPs = phase, s.ip, []corev1.PodIP{{IP: s.ip}}
	pod.Status.ContainerStatuses = containers
	pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: ready, LastTransitionTime: metav1.Now()}}
	_, err := k.client.CoreV1().Pods(k.namespace).UpdateStatus(ctx, pod, metav1.UpdateOptions{})
	return err
}

// syncHostsLocked resolves the names of Services and pods from the EndpointSlices. Without kube-proxy, every
// Service behaves like a headless one.
func (k *kubelet) syncHostsLocked(ctx context.Context) error {
	list, err := k.client.DiscoveryV1().EndpointSlices(k.namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return err
	}
	hosts := map[string][]string{}
	for i := range list.Items {
		service := list.Items[i].Labels[discoveryv1.LabelServiceName]
		for _, e := range list.Items[i].Endpoints {
			if !*e.Conditions.Ready {
				continue
			}
			hosts[service] = append(hosts[service], e.Addresses...)
			if e.Hostname != nil {
				hosts[*e.Hostname+"."+service] = e.Addresses
			}
		}
	}
	k.mu.hosts = hosts
	for _, s := range k.mu.sandboxes {
		err = errors.Join(err, s.setHosts(hosts))
	}
	return err
}

func (s *sandbox) setHosts(hosts map[string][]string) error {
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(hosts)) {
		for _, ip := range hosts[name] {
			text = fmt.Appendf(text, "%s %s\n", ip, name)
		}
	}
	if bytes.Equal(text, s.hosts) {
		return nil
	}
	s.hosts = text
	return writeFile(filepath.Join(s.root, "etc/hosts"), text)
}

// endpoints returns the URLs of the pods behind a DNS name.
func (k *kubelet) endpoints(name string) (urls []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, ip := range k.mu.hosts[name] {
		urls = append(urls, podURL(ip))
	}
	return urls
}

// setDown kills the containers of pods and keeps them and their replacements from starting, or lets them start again.
func (k *kubelet) setDown(down bool, pods ...string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range pods {
		k.mu.down[name] = down
	}
	for _, s := range k.mu.sandboxes {
		if k.mu.down[s.pod] {
			s.kill()
		}
	}
}

// takeStops returns the stops since the previous call.
func (k *kubelet) takeStops() (stops []stop) {
	k.mu.Lock()
	defer k.mu.Unlock()
	stops, k.mu.stops = k.mu.stops, nil
	return stops
}

// container returns how often the container of a pod has been started, and whether it is ready without a quorum.
func (k *kubelet) container(pod string) (starts int, degraded bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, s := range k.mu.sandboxes {
		if s.pod == pod {
			return s.starts, s.degraded
		}
	}
	return 0, false
}

// logPath returns the file with the output of all pods of this name, or of this Job.
func (c *controlPlane) logPath(namespace, name string) string {
	return filepath.Join(c.dir, "logs", namespace, name)
}
