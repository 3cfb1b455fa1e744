{{- /*
The image of sidecars, injector and gateway.

A chart from `make publish` names its image in an annotation, as REPOSITORY@DIGEST. That is no
value, since `helm upgrade --reuse-values` would keep the digest of the old chart. The digest
counts only if the user sets no repository, tag or digest: each of them can mean another image.

The chart in the source has no default. Earlier charts had one, which --reuse-values brings back.
Anyone could register that name, so it is never pulled by a tag.
*/ -}}
{{- define "oncegate.image" -}}
{{- $published := include "oncegate.published" . }}
{{- $publishedRepository := splitList "@" $published | first }}
{{- with .Values.image -}}
{{- if kindIs "float64" .tag }}
{{- fail "image.tag is a number, of which YAML may have changed digits: put it in quotes, or use --set-string" }}
{{- end }}
{{- if contains "://" (toString .repository) }}
{{- fail "image.repository is a URL: write it without https:// or another prefix" }}
{{- end }}
{{- if regexMatch (ternary `:[^/]*$` `@` (empty .digest)) (toString .repository) }}
{{- fail "image.repository names more than a repository: put the tag into image.tag, or the digest into image.digest" }}
{{- end }}
{{- $repository := .repository | default $publishedRepository | toString }}
{{- $ownTag := $.Chart.AppVersion | replace "+" "_" }}
{{- $tag := .tag | default $ownTag | toString | replace "+" "_" }}
{{- /* A user may have kept earlier images in the repository that now has the chart. */}}
{{- if and $published (not .digest) (eq $tag $ownTag) (eq (printf "%s-image" $repository) $publishedRepository) }}
{{- fail (printf "image.repository is %s, but its tag %s is this chart, and no image. Remove image.repository and image.tag, or set them to \"\": the chart knows its image" $repository $tag) }}
{{- end }}
{{- $problem := ternary "" "is required, since this chart does not come from a registry" (not (empty $repository)) }}
{{- if and (regexMatch `^((index\.|registry-1\.)?docker\.io/)?oncegate/oncegate$` $repository) (not .digest) (ne .pullPolicy "Never") }}
{{- $problem = printf "is %s, a name at Docker Hub that does not belong to this project" $repository }}
{{- end }}
{{- if $problem }}
{{- fail (printf `image.repository %s. In a clone, push the image and the chart to a registry of yours:
  make publish REGISTRY=registry.example.com
Then install oci://registry.example.com/oncegate, without image.repository. Or set that to an image of your own with the tag %s` $problem $tag) }}
{{- end }}
{{- if .digest }}{{ $repository }}@{{ .digest }}
{{- else if or .repository .tag }}{{ $repository }}:{{ $tag }}
{{- else }}{{ $published }}
{{- end }}
{{- end }}
{{- end }}

{{- /* The image that `make publish` has pushed with this chart, or nothing. */ -}}
{{- define "oncegate.published" -}}
{{- get (.Chart.Annotations | toJson | fromJson | default dict) "oncegate.io/image" }}
{{- end }}

{{- /* The host from which the image is pulled. A name without one is at Docker Hub. */ -}}
{{- define "oncegate.registry" -}}
{{- regexFind `^([^/]*[.:][^/]*|localhost)/` (include "oncegate.image" .) | trimSuffix "/" | default "docker.io" }}
{{- end }}
