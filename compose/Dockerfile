# The demo and the tenure command.
# From the repository root: docker build -f compose/Dockerfile .
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -buildvcs=false -ldflags='-s -w -buildid=' -o /out/ ./cmd/demo ./cmd/tenure

FROM scratch
COPY --from=build /out/demo /demo
COPY --from=build /out/tenure /bin/tenure
ENV PATH=/bin
USER 65534:65534
ENTRYPOINT ["/demo"]
