# The image of dnet-tui, for x86_64 (linux/amd64) and aarch64 (linux/arm64). Built in dist/, where `make dist` has put
# this file beside the tarball of its architecture:  docker build -t dnet-tui dist
ARG BASE=debian:13-slim

FROM $BASE AS unpacked
COPY dnet-tui-*-linux-*.tar.gz /tmp/
RUN mkdir /dnet-tui && tar -xzf /tmp/dnet-tui-*-linux-"$(uname -m)".tar.gz -C /dnet-tui --strip-components 1

FROM $BASE
# The docker CLI and Compose parse compose files, and ssh its configuration; nano is the editor.
# If the base has them, nothing is fetched.
RUN packages="ca-certificates docker-cli docker-compose libcap2-bin nano openssh-client tzdata"; \
    dpkg -s $packages >/dev/null 2>&1 || { \
      apt-get update && apt-get install -y --no-install-recommends $packages && rm -rf /var/lib/apt/lists/*; }
# With --privileged this nsenter enters the host as any user; what it starts there has that user's rights only.
RUN install -D /usr/bin/nsenter /usr/libexec/dnet-tui-nsenter && \
    setcap cap_sys_admin,cap_sys_chroot,cap_sys_ptrace+ep /usr/libexec/dnet-tui-nsenter
COPY --from=unpacked /dnet-tui /usr/lib/dnet-tui
COPY entrypoint.sh in-docker.sh /usr/lib/dnet-tui/
# /etc/localtime is a link, and the host's would be mounted over its target. entrypoint.sh writes the list of users, also
# with --read-only or --user.
RUN ln -s ../lib/dnet-tui/dnet-tui /usr/bin/dnet-tui && rm -f /etc/localtime && ln -sf /dev/shm/dnet-tui-passwd /etc/passwd
LABEL org.opencontainers.image.title=dnet-tui org.opencontainers.image.licenses=MIT
# No host resource counts as available until entrypoint.sh has detected it.
ENV LANG=C.UTF-8 DNET_TUI_CONTAINER=nothing
ENTRYPOINT ["/bin/sh", "/usr/lib/dnet-tui/entrypoint.sh"]
