//go:build compat

package kubernetes

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/rubato-faas/rubato/internal/testkit/kubetest"
)

// render returns the chart's manifests with these values.
func render(values string) (string, error) {
	return run(values, "helm", "template", "rubato", chart, "--namespace=default", "--set=image=rubato", "-f", "-",
		"--set=poolDefaults.profile=landlock")
}

const everything = `
gateways: {replicas: 2}
pools:
  default: null
  landlock: {autoscaling: {enabled: true}, tags: [ssd], settings: {log.format: json}}
  userns: {profile: userNamespaces, autoscaling: {enabled: true, metric: wantedNodes}}
  privileged: {profile: privileged, accelerator: gpu-a100, resources: {limits: {nvidia.com/gpu: 1}}}
userNamespaces: {appArmorProfile: rubato}
sites: {enabled: true}
ingress: {enabled: true, host: rubato.example.com, domain: fn.example.com, tlsSecretName: wildcard}
`

// Only the level that admits the profile userNamespaces depends on the version.
func TestCompatPodSecurity(t *testing.T) {
	t.Run("1.35", func(t *testing.T) {
		checkAdmission(t, kubetest.Start(t, apiAddress, "kube-apiserver-1.35"), "baseline")
	})
	t.Run("1.34", func(t *testing.T) {
		checkAdmission(t, kubetest.Start(t, apiAddress, "kube-apiserver"), "privileged")
	})
	t.Run("1.34 with the feature gate", func(t *testing.T) {
		const gate = "--feature-gates=UserNamespacesPodSecurityStandards=true"
		checkAdmission(t, kubetest.Start(t, apiAddress, "kube-apiserver", gate), "restricted")
	})
}

// checkAdmission checks that each pod is admitted up to its strictest level, and rejected at stricter ones.
func checkAdmission(t *testing.T, c *kubetest.ControlPlane, userNamespacesLevel string) {
	manifests, err := render(everything)
	must(t, err)
	_, err = c.Run(manifests, "kubectl apply --dry-run=server --validate=strict -f -")
	must(t, err)
	levels := []string{"privileged", "baseline", "restricted"}
	for _, level := range levels {
		c.Must(fmt.Sprintf("kubectl create namespace %s; kubectl label namespace %[1]s %s=%[1]s", level,
			"pod-security.kubernetes.io/enforce"))
		poller.NoError(t, "a service account", func() error {
			return c.Do(http.MethodGet, "/api/v1/namespaces/"+level+"/serviceaccounts/default", nil, nil)
		})
	}
	strictest := map[string]string{
		"rubato-server": "restricted", "rubato-gateway": "restricted", "rubato-node-landlock": "restricted",
		"rubato-node-userns": userNamespacesLevel, "rubato-node-privileged": "privileged",
	}
	for d := yaml.NewDecoder(strings.NewReader(manifests)); ; {
		var workload struct {
			Metadata struct{ Name string }
			Spec     struct{ Template struct{ Spec object } }
		}
		if err := d.Decode(&workload); errors.Is(err, io.EOF) {
			break
		} else {
			must(t, err)
		}
		name, spec := workload.Metadata.Name, workload.Spec.Template.Spec
		if spec == nil {
			continue
		}
		if name == "rubato-server" { // as the StatefulSet controller does
			spec["volumes"] = append(spec["volumes"].([]any),
				object{"name": "data", "persistentVolumeClaim": object{"claimName": "data"}})
		}
		for i, level := range levels {
			var admitted struct{ Spec podSpec }
			err := c.Do(http.MethodPost, "/api/v1/namespaces/"+level+"/pods?dryRun=All",
				object{"metadata": object{"name": name}, "spec": spec}, &admitted)
			switch want := i <= slices.Index(levels, strictest[name]); {
			case want && err != nil, !want && !strings.Contains(fmt.Sprint(err), "violates PodSecurity"):
				t.Errorf("%s under %s: %v", name, level, err)
			case want && len(admitted.Spec.Volumes) != 3:
				t.Errorf("%s has got a service account token: %+v", name, admitted.Spec.Volumes)
			}
		}
		delete(strictest, name)
	}
	if len(strictest) > 0 {
		t.Errorf("not rendered: %v", strictest)
	}
}

func TestCompatPoolsNeedAProfile(t *testing.T) {
	_, err := run("", "helm", "template", "rubato", chart, "--set=image=rubato")
	if want := "pool default: set poolDefaults.profile"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("got %v, want %q", err, want)
	}
}

func TestCompatValues(t *testing.T) {
	for values, want := range map[string]string{
		"pools: {a: {profile: root}}": "profile", "pools: {A_B: {}}": "A_B", "servers: {replicas: 5}": "replicas",
		"ingress: {enabled: true}": "set host, domain or both", "settings: {log: {level: debug}}": "log",
		"brokers: {a: {kind: mqtt, addresses: [a], tenants: [a], password: b}}": "password",
	} {
		if _, err := render(values); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v, want an error about %s", values, err, want)
		}
	}
	out, err := render(`brokers: {a: {kind: kafka, addresses: [k1, "k2:1"], tenants: ["*"], topicPrefixes: [""],
  user: "u v", passwordSecret: {name: login, key: k}, tls: {enabled: true}}}`)
	for _, want := range []string{
		`"--brokers=a=kafka+tls://u%20v@k1,k2:1,tenant=*,topic-prefix=,password-file=/etc/rubato-brokers/a/password-file"`,
		`name: "login"`, "mountPath: /etc/rubato-brokers",
	} {
		if n := strings.Count(out, want); n != 1 {
			t.Errorf("%d workloads have %s, want only the servers: %v", n, want, err)
		}
	}
	if out, err := render("serviceMonitor: {enabled: true}"); !strings.Contains(out, "kind: ServiceMonitor") {
		t.Errorf("no ServiceMonitor: %v", err)
	}
	if out, err := render("pools: {default: {replicas: 0}}"); !strings.Contains(out, "replicas: 0") {
		t.Errorf("a pool cannot be empty: %v", err)
	}
}

func TestCompatWantedNodesNeedADedicatedClass(t *testing.T) {
	const wanted = "autoscaling: {enabled: true, metric: wantedNodes}"
	for pools, want := range map[string]string{
		"a: {" + wanted + "}, b: {deriveClass: true}":        `values: ["a","a-gvisor"]`,
		"a: {" + wanted + ", class: default}, default: null": `values: ["default",`,
		"a: {" + wanted + ", deriveClass: true}":             "remove deriveClass",
		"a: {" + wanted + ", settings: {class: x}}":          "not in settings",
		"a: {" + wanted + "}, b: {class: a}":                 "pool b shares a",
		"a: {autoscaling: {enabled: true}}, b: {class: a}":   "rubato_node_utilization",
	} {
		out, err := render("pools: {" + pools + "}")
		if !strings.Contains(fmt.Sprint(out, err), want) {
			t.Errorf("%s: want %s; error: %v", pools, want, err)
		}
	}
}
