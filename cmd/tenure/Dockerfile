# The released image. GoReleaser supplies the binary; compose/Dockerfile builds an image from the source instead.
FROM scratch
LABEL org.opencontainers.image.source=https://github.com/tenure-go/tenure
LABEL org.opencontainers.image.licenses=Apache-2.0
# Hosted clusters have certificates from public authorities.
COPY --from=golang:1.26 /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY bin/licenses /licenses
COPY tenure /bin/tenure
ENV PATH=/bin
USER 65534:65534
ENTRYPOINT ["tenure"]
