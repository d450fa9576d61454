# What the .deb and .rpm packages contain. build.sh sets the variables.
name: rubato
arch: ${ARCH}
platform: linux
version: ${VERSION}
version_schema: none
section: admin
priority: optional
maintainer: The Rubato maintainers <maintainers@rubato-faas.invalid>
homepage: https://github.com/rubato-faas/rubato
license: Apache-2.0
description: |
  scheduler for serverless functions
  Rubato runs serverless functions on your own machines, at the edge and in
  data centers. It predicts for each call how long every node would take, and
  starts the call where it finishes first.

  The package starts no service by itself. When it is removed or purged, it
  keeps /var/lib/rubato and what you added to /etc/rubato. Begin with
  /usr/share/doc/rubato/README.md.
umask: 0o022

contents:
  - {src: "${STAGE}/${ARCH}/rubato", dst: /usr/bin/rubato, expand: true, file_info: {mode: 0755}}
  - {src: daemon.sh, dst: /usr/bin/rubato-global, file_info: {mode: 0755}}
  - {src: daemon.sh, dst: /usr/bin/rubato-node, file_info: {mode: 0755}}
  - {src: daemon.sh, dst: /usr/bin/rubato-zone, file_info: {mode: 0755}}
  - {src: "../systemd/*.service", dst: /usr/lib/systemd/system/, file_info: {mode: 0644}}

  - {src: apparmor, dst: /usr/share/rubato/apparmor, file_info: {mode: 0644}} # see postinstall.sh

  # The service reads its keys in /etc/rubato, and must not change them.
  - {dst: /etc/rubato, type: dir, file_info: {mode: 0750, group: rubato}}
  # A changed conffile would stop the unattended upgrades of a deb where it was edited, so postinstall.sh copies it.
  - {src: site.env, dst: /usr/share/rubato/site.env, packager: deb, file_info: {mode: 0644}}
  - {src: site.env, dst: /etc/rubato/site.env, type: config|noreplace, packager: rpm,
     file_info: {mode: 0640, group: rubato}}
  - {dst: /var/lib/rubato, type: dir, file_info: {mode: 0750, owner: rubato, group: rubato}}

  - {src: "${STAGE}/completion/bash", dst: /usr/share/bash-completion/completions/rubato, expand: true}
  - {src: "${STAGE}/completion/fish", dst: /usr/share/fish/vendor_completions.d/rubato.fish, expand: true}
  - {src: "${STAGE}/completion/zsh", dst: /usr/share/zsh/vendor-completions/_rubato, expand: true, packager: deb}
  - {src: "${STAGE}/completion/zsh", dst: /usr/share/zsh/site-functions/_rubato, expand: true, packager: rpm}

  - {src: README.md, dst: /usr/share/doc/rubato/README.md, file_info: {mode: 0644}}
  - {src: "../config/*", dst: /usr/share/doc/rubato/examples/, file_info: {mode: 0644}}
  - {src: "../grafana/*", dst: /usr/share/doc/rubato/grafana/, file_info: {mode: 0644}}
  - {src: "${STAGE}/licenses.gz", dst: /usr/share/doc/rubato/licenses.gz, expand: true}
  - {src: ../../LICENSE, dst: /usr/share/doc/rubato/copyright, packager: deb, file_info: {mode: 0644}}
  - {src: ../../LICENSE, dst: /usr/share/licenses/rubato/LICENSE, packager: rpm, file_info: {mode: 0644}}

scripts:
  preinstall: scripts/preinstall.sh
  postinstall: scripts/postinstall.sh
  preremove: scripts/preremove.sh
  postremove: scripts/postremove.sh

deb:
  predepends: [passwd] # preinstall.sh makes the user, who owns files of the package
rpm:
  buildhost: localhost # the same package from every machine
overrides:
  rpm:
    depends: [/usr/sbin/useradd]
