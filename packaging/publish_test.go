package packaging_test

import (
	"debug/buildinfo"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/oncegate/oncegate/test/kit/kafka"
	"github.com/oncegate/oncegate/test/kit/registry"
	"github.com/oncegate/oncegate/test/kit/tier"
)

// What can be known before the build fails before it.
func TestPublishFailsEarly(t *testing.T) {
	t.Parallel()
	p := newPublisher(t)
	publish := "make publish REGISTRY=" + p.host + "/team"
	nobody := fmt.Sprintf("127.0.0.1:%d", kafka.Ports(t, 1))
	for _, c := range [][2]string{
		{"make publish", "REGISTRY is missing"},
		{"make publish REGISTRY=" + p.host + "/team:1.2.3", "has a tag"},
		{"make publish REGISTRY=" + nobody, "no registry answers at " + nobody},
		{"SSL_CERT_DIR= " + publish, "certificate signed by unknown authority"},
		{"SSL_CERT_DIR= " + publish, "set SSL_CERT_DIR"},
		{"DOCKER_CONFIG=" + registry.Login(t, p.host, "") + " " + publish, "docker login " + p.host},
		{"DOCKER_CONFIG=" + registry.Login(t, p.host, "wrong") + " " + publish, "refuses your login"},
		{publish + " PLATFORMS=darwin/arm64", "the image is for Linux"},
		{"trap 'rm stray' EXIT; touch stray; " + publish, "not committed:\n?? stray"},
		{"trap 'git tag -d v99.0-rc' EXIT; git tag v99.0-rc; " + publish, "the tag v99.0-rc is no version"},
		{"trap 'git tag -d v99.0.0' EXIT; git tag v99.0.0; " + publish, `no section "## 99.0.0"`},
		{"trap 'git tag -d v99.0.0-rc.01' EXIT; git tag v99.0.0-rc.01; " + publish, "the tag v99.0.0-rc.01 is no version"},
		{publish + " VERSION=2.0.0", "this commit's version is " + p.version},
		// The highest tag counts, and a release is higher than its candidates.
		{"trap 'git tag -d $(git tag -l v99.*)' EXIT; git tag v99.0.0-rc.9; git tag v99.0.0-rc.10; " + publish + " VERSION=2.0.0", "version is 99.0.0-rc.10"},
		{"trap 'git tag -d $(git tag -l v99.*)' EXIT; git tag -am rc v99.0.0-rc.1; git tag v99.0.0; " + publish, `no section "## 99.0.0"`},
		{`tar() { echo bsdtar; }; export -f tar; packaging/release.sh publish`, "GNU's tar"},
	} {
		p.expectEarlyFailure(t, c[0], c[1])
	}
	for _, repository := range []string{"oncegate", "oncegate-image"} {
		p.refused.Store("POST /v2/team/" + repository + "/")
		p.expectEarlyFailure(t, publish, "you can't push to "+p.host+"/team/"+repository+": ")
	}
	if n := p.written.Load(); n > 0 {
		t.Errorf("%d manifests were written", n)
	}
}

// A script takes the place of the compiler, and names the platforms that it gets.
func TestPublishBuildsOnlyForLinux(t *testing.T) {
	t.Parallel()
	p := newPublisher(t)
	p.replaceCompiler(t, `echo "platforms: ${*:4}."`)
	const all = "darwin/amd64 darwin/arm64 linux/amd64 linux/arm64"
	for command, want := range map[string]string{
		"make publish":                       "linux/amd64 linux/arm64",
		"make publish PLATFORMS=linux/arm64": "linux/arm64",
		"make release":                       all,
		"make packages":                      all,
		workflowStep(t, "Publish"):           all,
	} {
		p.expectFailure(t, "export REGISTRY="+p.host+"/team; "+command, "platforms: "+want+".")
	}
}

// The compiler is silent until something else has been printed, but for at most a minute.
func TestPublishShowsThatItLives(t *testing.T) {
	t.Parallel()
	p := newPublisher(t)
	log := filepath.Join(t.TempDir(), "log")
	p.replaceCompiler(t, `before=$(wc -l <"$LOG")
		while [ $SECONDS -lt 60 ] && [ "$(wc -l <"$LOG")" = "$before" ]; do sleep 1; done
		echo "the last line was: $(tail -n 1 "$LOG")"`)
	// tee ends only if nothing goes on after the failure.
	p.expectFailure(t, "set -o pipefail; LOG="+log+" make publish REGISTRY="+p.host+"/team | tee "+log, "the last line was:    still working")
}

// The steps of `make publish` after the compiler. A line of text takes the place of each binary.
func TestPublishAndInstall(t *testing.T) {
	t.Parallel()
	p := newPublisher(t)
	work := t.TempDir()
	p.must(t, "packaging/tools.sh "+work+" ./image ./publish")
	push := func(address, version, binary string) string {
		return fmt.Sprintf(`export VERSION=%s SOURCE_DATE_EPOCH=$(git log -1 --format=%%ct)
			release="-version $VERSION -commit $(git rev-parse HEAD) -time $SOURCE_DATE_EPOCH"
			packaging/chart.sh >%[2]s/chart.tgz
			cd %[2]s; rm -rf layout; mkdir -p root/licenses; echo %s >root/oncegate
			./image $release -o layout amd64=root arm64=root
			./publish $release -registry %s push layout chart.tgz`, version, work, binary, address)
	}
	team := p.host + "/team"
	first := push("OCI://"+p.host+"/Team/", p.version, "first")
	publish := "make publish REGISTRY=" + team

	p.refused.Store("PUT /v2/team/oncegate/manifests/")
	p.expectFailure(t, first, "can't push "+team+"/oncegate:"+p.version)
	image := p.published(t, p.version)
	p.refused.Store("^$")
	printed := printedInstall(t, p.must(t, first))
	p.expectImage(t, printed, image)

	// The README's command has no --version.
	install := "helm install oncegate oci://" + team + "/oncegate --set 'upstream.brokers={kafka:9092}'"
	p.expectImage(t, install, image)
	p.expectFailure(t, "export DOCKER_CONFIG="+registry.Login(t, p.host, "")+"; "+p.render(t, install), "credential")

	t.Run("as a dependency of another chart", func(t *testing.T) {
		parent := t.TempDir()
		p.must(t, fmt.Sprintf(`cd %s
			echo '{apiVersion: v2, name: parent, version: 1.0.0,
				dependencies: [{name: oncegate, alias: gate, version: "*", repository: "oci://%s"}]}' >Chart.yaml
			%s dependency update`, parent, team, p.helm))
		values := " --set 'gate.upstream.brokers={kafka:9092}'"
		if text := p.must(t, p.render(t, "helm install parent "+parent+values)); !strings.Contains(text, image) {
			t.Errorf("it lacks the image %s:\n%s", image, text)
		}
	})

	t.Run("the user's own values", func(t *testing.T) {
		digest := "sha256:" + strings.Repeat("1", 64)
		for values, want := range map[string]string{
			"image.repository=registry.example.com/mirror":                        "registry.example.com/mirror:" + p.version,
			"image.repository=registry.example.com/mirror,image.tag=own":          "registry.example.com/mirror:own",
			"image.repository=registry.example.com/mirror,image.digest=" + digest: "registry.example.com/mirror@" + digest,
			"image.repository=" + team + "/oncegate,image.tag=0.9.0":              team + "/oncegate:0.9.0",
			"image.tag=own":          team + "/oncegate-image:own",
			"image.digest=" + digest: team + "/oncegate-image@" + digest,
		} {
			p.expectImage(t, install+" --set "+values, want)
		}
		p.expectFailure(t, p.render(t, install+" --set image.repository="+team+"/oncegate"), "is this chart, and no image")
	})

	t.Run("nothing is replaced", func(t *testing.T) {
		before := p.written.Load()
		p.must(t, first)
		p.must(t, fmt.Sprintf("%s/publish -version %s -commit $(git rev-parse HEAD) -registry %s check linux/amd64 linux/arm64", work, p.version, team))
		p.expectFailure(t, push(team, p.version, "other"), "oncegate-image:"+p.version+" exists with other content: its digest")
		p.expectFailure(t, "trap 'git -C "+p.clone+" checkout charts' EXIT; echo >>charts/oncegate/values.yaml; "+first, "oncegate:"+p.version+" exists with other content: its digest")
		p.expectEarlyFailure(t, publish+" PLATFORMS=linux/amd64", "it was built with PLATFORMS=linux/amd64,linux/arm64")
		otherName := "DOCKER_CONFIG=" + registry.Login(t, p.plainHost, registry.Password) + " make publish REGISTRY=" + p.plainHost + "/team"
		p.expectEarlyFailure(t, otherName, "it names the image "+team+"/oncegate-image")
		p.must(t, `GIT_COMMITTER_DATE="@$(($(git log -1 --format=%ct) + 1)) +0000" git -c commit.gpgSign=false commit -q --allow-empty -m Later`)
		p.expectEarlyFailure(t, publish, "exists with other content: it is from the commit")
		if n := p.written.Load() - before; n > 0 {
			t.Errorf("%d manifests were written", n)
		}

		// A chart without its image, which Helm has pushed.
		p.must(t, p.helm+" push "+work+"/chart.tgz oci://"+p.host+"/other")
		p.expectEarlyFailure(t, "make publish REGISTRY="+p.host+"/other", "other/oncegate:"+p.version+" exists with other content")
	})

	t.Run("Helm takes the newest release, or else the newest commit", func(t *testing.T) {
		p.must(t, push(team, "1.2.3-rc.1+b7", "candidate"))
		p.expectImage(t, install, p.published(t, "1.2.3-rc.1_b7"))
		if text := p.must(t, p.render(t, install)); !strings.Contains(text, `app.kubernetes.io/version: "1.2.3-rc.1_b7"`) {
			t.Errorf("a label can't have a +:\n%s", text)
		}
		p.must(t, push(team, "1.2.3-rc.2", "the same commit, built again"))
		p.expectImage(t, install, p.published(t, "1.2.3-rc.2"))
		p.must(t, push(team, "0.1.0", "release"))
		p.expectImage(t, install, p.published(t, "0.1.0"))
		p.expectImage(t, printed, image)
	})

	t.Run("without TLS", func(t *testing.T) {
		login := "export DOCKER_CONFIG=" + registry.Login(t, p.plainHost, registry.Password) + "; "
		printed := printedInstall(t, p.must(t, login+push(p.plainHost+"/plain", p.version, "first")))
		p.must(t, login+p.render(t, printed))
	})
}

// The whole of `make publish`, twice. Each platform's image has its binary, and Helm finds the chart.
func TestPublish_Long(t *testing.T) {
	tier.SkipUnlessNamed(t)
	p := newPublisher(t)
	publish := "make publish REGISTRY=https://" + p.host + "/team/"
	text := p.must(t, publish)
	t.Log(text)
	image := p.published(t, p.version)
	p.expectImage(t, printedInstall(t, text), image)
	p.expectImage(t, "helm install oncegate oci://"+p.host+"/team/oncegate --set 'upstream.brokers={kafka:9092}'", image)

	type descriptor struct {
		Digest   string
		Platform struct{ Architecture string }
	}
	manifest := func(name string) (m struct{ Manifests, Layers []descriptor }) {
		body, _ := p.get(t, "team/oncegate-image/manifests/"+name)
		if err := json.Unmarshal(body, &m); err != nil {
			t.Fatal(err)
		}
		return m
	}
	var architectures []string
	for _, entry := range manifest(p.version).Manifests {
		architecture, root := entry.Platform.Architecture, t.TempDir()
		architectures = append(architectures, architecture)
		layer, _ := p.get(t, "team/oncegate-image/blobs/"+manifest(entry.Digest).Layers[0].Digest)
		if err := os.WriteFile(filepath.Join(root, "layer"), layer, 0o600); err != nil {
			t.Fatal(err)
		}
		output(t, "tar", "-C", root, "-xzf", filepath.Join(root, "layer"))
		binary := filepath.Join(root, "oncegate")
		if info, err := buildinfo.ReadFile(binary); err != nil || !strings.Contains(info.String(), "GOARCH="+architecture) {
			t.Errorf("the image for %s has another binary: %v", architecture, err)
		}
		if architecture == runtime.GOARCH {
			want := p.version + " (" + p.must(t, "git rev-parse HEAD")[:12]
			if got := output(t, binary, "version"); !strings.Contains(got, want) {
				t.Errorf("the binary is %s, and not %s", got, want)
			}
		}
	}
	if !slices.Equal(architectures, []string{"amd64", "arm64"}) {
		t.Errorf("the image is for %q", architectures)
	}

	// Only the commit counts: no file that git ignores, and no tag of an earlier commit.
	before := p.written.Load()
	p.must(t, "echo '*.secret' >>.git/info/exclude; echo password >charts/oncegate/mine.secret; git tag v1.0.0 HEAD~1")
	p.must(t, "GOFLAGS=-buildvcs=auto "+publish)
	if n := p.written.Load() - before; n > 0 {
		t.Errorf("the second run has written %d manifests", n)
	}
}
