package charttest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
)

const secretSyncInterval = 2 * time.Second

// mountedSecret is a volume with a Secret that can change.
type mountedSecret struct{ name, dir, version string }

// publishFiles replaces all files of a volume atomically, with the same symbolic links as a kubelet.
func publishFiles(dir, version string, files map[string][]byte) error {
	for name, data := range files {
		if err := writeFile(filepath.Join(dir, ".."+version, name), data); err != nil {
			return err
		}
		if err := os.Symlink("..data/"+name, filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	link := filepath.Join(dir, "..data_tmp")
	if err := os.Symlink(".."+version, link); err != nil {
		return err
	}
	return os.Rename(link, filepath.Join(dir, "..data"))
}

// syncSecrets updates the volumes whose Secret has changed.
func (s *sandbox) syncSecrets(ctx context.Context, secrets coreclient.SecretInterface) error {
	if time.Since(s.secretsSynced) < secretSyncInterval {
		return nil
	}
	s.secretsSynced = time.Now()
	for i := range s.secrets {
		mounted := &s.secrets[i]
		secret, err := secrets.Get(ctx, mounted.name, metav1.GetOptions{})
		if err != nil {
			return err
		}
		if secret.ResourceVersion == mounted.version {
			continue
		}
		if err := publishFiles(mounted.dir, secret.ResourceVersion, secret.Data); err != nil {
			return err
		}
		mounted.version = secret.ResourceVersion
	}
	return nil
}

func (k *kubelet) createSecret(t *testing.T, name string, data map[string][]byte) {
	_, err := k.client.CoreV1().Secrets(k.namespace).Create(t.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: data}, metav1.CreateOptions{})
	require.NoError(t, err)
}

// updateSecret replaces the data of a Secret, and waits until all running containers have it.
func (k *kubelet) updateSecret(t *testing.T, name string, data map[string][]byte) {
	secret, err := k.client.CoreV1().Secrets(k.namespace).Update(t.Context(), &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: data}, metav1.UpdateOptions{})
	require.NoError(t, err)
	await(t, "the pods have the new Secret "+name, func() error {
		k.mu.Lock()
		defer k.mu.Unlock()
		for _, s := range k.mu.sandboxes {
			for _, mounted := range s.secrets {
				if s.running() && mounted.name == name && mounted.version != secret.ResourceVersion {
					return fmt.Errorf("%s has version %s", s.pod, mounted.version)
				}
			}
		}
		return nil
	})
}
