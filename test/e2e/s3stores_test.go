//go:build compat

package e2e

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rubato-faas/rubato/internal/testkit/needtest"
	"github.com/rubato-faas/rubato/internal/testkit/progtest"
)

// s3Software returns a directory with MinIO and SeaweedFS in env/bin, boto3 in python, and the SDK for Node.js in
// nodejs and npm-cache. boto3 keeps only the service S3, which makes its deployments ten times faster.
func s3Software(t *testing.T) string {
	t.Helper()
	needtest.Programs(t, "micromamba", "python3", "node", "npm")
	return progtest.Generated(t, "s3", `
micromamba create -qy -p "$PWD/env" -c conda-forge minio-server=2025.01.20.14.49.07 minio-client=2025.08.13.08.35.41 \
	seaweedfs=4.18 boto3=1.43.107 python=3.11
mkdir python
for name in boto3 botocore s3transfer jmespath dateutil urllib3 six.py; do
	cp -r env/lib/python3.11/site-packages/$name python
done
find python/boto*/data -mindepth 1 -maxdepth 1 -type d ! -name s3 -exec rm -r {} +
npm install --prefix nodejs --cache npm-cache --ignore-scripts --no-audit \
	@aws-sdk/client-s3@3.1203.0 @aws-sdk/lib-storage@3.1203.0 @aws-sdk/s3-request-presigner@3.1203.0
`)
}

// s3Key is an access key. Its secret follows from it.
type s3Key string

const s3Root s3Key = "root"

func (k s3Key) secret() string { return string(k) + "-secret" }

// s3Store is a real S3 server on loopback.
type s3Store struct {
	name, url string
	// grant adds a key, which may write, and also read if mayRead. It and revoke may take effect a moment later.
	grant  func(t *testing.T, key s3Key, mayRead bool)
	revoke func(t *testing.T, key s3Key)
}

// shell runs a script, with the arguments as $1 and so on.
func shell(t *testing.T, script string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", append([]string{"-ec", script, "sh"}, args...)...)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// loopbackCertificate returns a directory with a self-signed certificate for 127.0.0.1, in the files that MinIO reads.
func loopbackCertificate(t *testing.T) string {
	t.Helper()
	server, dir := httptest.NewTLSServer(http.NotFoundHandler()), t.TempDir()
	defer server.Close()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	for name, block := range map[string]*pem.Block{
		"public.crt":  {Type: "CERTIFICATE", Bytes: server.Certificate().Raw},
		"private.key": {Type: "PRIVATE KEY", Bytes: key},
	} {
		if err := os.WriteFile(filepath.Join(dir, name), pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func startStore(t *testing.T, name string, cmd *exec.Cmd, env ...string) {
	t.Helper()
	cmd.Dir = t.TempDir()
	cmd.Env = append(env, "HOME="+cmd.Dir, "PATH="+os.Getenv("PATH"))
	p := spawn(t, name, cmd)
	t.Cleanup(func() {
		if p.kill(); t.Failed() {
			t.Logf("== log of %s\n%s", name, tail(p.log.String(), 2000))
		}
	})
}

// startMinIO uses TLS unless certs is empty.
func startMinIO(t *testing.T, name, certs string) s3Store {
	t.Helper()
	bin, addr, scheme := filepath.Join(s3Software(t), "env/bin"), freePort(t), "https://"
	if certs == "" {
		scheme, certs = "http://", t.TempDir()
	}
	startStore(t, name, exec.Command(bin+"/minio", "server", "data", "--address", addr, "--certs-dir", certs),
		"MINIO_ROOT_USER="+string(s3Root), "MINIO_ROOT_PASSWORD="+s3Root.secret(),
		"MINIO_UPDATE=off", "MINIO_BROWSER=off")
	admin := func(t *testing.T, args ...string) {
		t.Helper()
		shell(t, `export MC_HOST_store="$1" MC_INSECURE=true MC_CONFIG_DIR="$2"; shift 2; "$@"`, append([]string{
			fmt.Sprint(scheme, s3Root, ":", s3Root.secret(), "@", addr), t.TempDir(), bin + "/mc", "admin",
		}, args...)...)
	}
	return s3Store{
		name: name, url: scheme + addr,
		grant: func(t *testing.T, key s3Key, mayRead bool) {
			policy := map[bool]string{true: "readwrite", false: "writeonly"}[mayRead]
			admin(t, "user", "add", "store", string(key), key.secret())
			admin(t, "policy", "attach", "store", policy, "--user", string(key))
		},
		revoke: func(t *testing.T, key s3Key) { admin(t, "user", "remove", "store", string(key)) },
	}
}

// startSeaweedFS returns one server as two stores: without and with TLS.
func startSeaweedFS(t *testing.T, certs string) (plain, secure s3Store) {
	t.Helper()
	weed, port := filepath.Join(s3Software(t), "env/bin/weed"), map[string]string{}
	args := []string{
		"server", "-dir=.", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-master.telemetry=false", "-master.peers=none",
		"-master.volumeSizeLimitMB=64", "-volume.max=100", "-s3", "-s3.port.iceberg=0",
		"-s3.cert.file=" + certs + "/public.crt", "-s3.key.file=" + certs + "/private.key",
	}
	for name := range strings.FieldsSeq("master.port master.port.grpc volume.port volume.port.grpc " +
		"filer.port filer.port.grpc s3.port s3.port.grpc s3.port.https") {
		_, port[name], _ = net.SplitHostPort(freePort(t))
		args = append(args, "-"+name+"="+port[name])
	}
	startStore(t, "seaweedfs", exec.Command(weed, args...),
		"AWS_ACCESS_KEY_ID="+string(s3Root), "AWS_SECRET_ACCESS_KEY="+s3Root.secret())
	configure := func(t *testing.T, key s3Key, flags string) {
		t.Helper()
		shell(t, `echo "s3.configure -apply -user $1" | HOME=$2 "$3" shell -master "127.0.0.1:$4"`,
			string(key)+" "+flags, t.TempDir(), weed, port["master.port"]+"."+port["master.port.grpc"])
	}
	plain = s3Store{
		name: "seaweedfs", url: "http://127.0.0.1:" + port["s3.port"],
		grant: func(t *testing.T, key s3Key, mayRead bool) {
			actions := map[bool]string{true: "Read,Write", false: "Write"}[mayRead]
			configure(t, key, fmt.Sprintf("-access_key %s -secret_key %s -actions %s", key, key.secret(), actions))
		},
		revoke: func(t *testing.T, key s3Key) { configure(t, key, "-delete") },
	}
	secure = plain
	secure.name, secure.url = "seaweedfs-tls", "https://127.0.0.1:"+port["s3.port.https"]
	return plain, secure
}
