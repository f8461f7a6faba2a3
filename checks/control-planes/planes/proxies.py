"""Each function starts a proxy in front of kube-apiserver, and returns its URL."""

from .site import Server, Site, await_listener, free_port


def haproxy(site: Site, servers: list[Server], idle_timeout: int) -> str:
    port = free_port()
    lines = [
        "global",
        "maxconn 200",
        "listen api",
        f"bind 127.0.0.1:{port}",
        "mode tcp",
        "option redispatch",
        "option httpchk GET /readyz",
        "timeout connect 5s",
        f"timeout client {idle_timeout}s",
        f"timeout server {idle_timeout}s",
        *(f"server {server.folder.name} 127.0.0.1:{server.port} check check-ssl verify none" for server in servers),
    ]
    site.spawn("haproxy", "haproxy", "-db", "-f", site.write("haproxy.cfg", "\n".join(lines) + "\n"))
    await_listener(port)
    return f"https://127.0.0.1:{port}"


def nginx(site: Site, server: Server, listen: str = "", location: str = "", http: str = "", upstream: str = "") -> str:
    """`listen`, `location` and `http` are added to those directives. `upstream` replaces the URL of `server`."""
    port = free_port()
    temporary = " ".join(f"{use}_temp_path {use};" for use in ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"])
    config = f"""
        daemon off; master_process off; pid nginx.pid; events {{}}
        http {{
            access_log off; {temporary} {http}
            server {{
                listen 127.0.0.1:{port} ssl {listen};
                ssl_certificate {server.folder}/pki/server.crt;
                ssl_certificate_key {server.folder}/pki/server.key;
                location /clusters/one/ {{ proxy_pass {upstream or server.api.url}/; {location} }}
            }}
        }}"""
    site.spawn("nginx", "nginx", "-e", "stderr", "-p", site.folder, "-c", site.write("nginx.conf", config))
    await_listener(port)
    return f"https://127.0.0.1:{port}/clusters/one"


def nginx_with_gzip(site: Site, server: Server) -> str:
    """Compresses each response as one gzip member. It buffers only those responses."""
    location = f"""
        proxy_buffering off;
        if ($http_accept_encoding = gzip) {{ rewrite ^/clusters/one/(.*) /clusters/one/gzip/$1 last; }}
        location /clusters/one/gzip/ {{
            proxy_pass {server.api.url}/; proxy_set_header Accept-Encoding identity;
            gzip on; gzip_types *; proxy_buffering on; postpone_output 0;
        }}"""
    return nginx(site, server, "http2", location)


def nginx_buffering_own_gzip(site: Site, server: Server) -> str:
    """Compresses what the client accepts and the server has not compressed, and buffers only those responses."""
    # nginx chooses its buffering by a header of the response, so an inner proxy adds that.
    port = free_port()
    inner = f"""
        map $http_accept_encoding/$upstream_http_content_encoding $compresses {{ gzip/ yes; default no; }}
        server {{
            listen 127.0.0.1:{port};
            location / {{ proxy_pass {server.api.url}; proxy_buffering off; add_header X-Accel-Buffering $compresses; }}
        }}"""
    return nginx(site, server, "http2", "gzip on; gzip_types *;", http=inner, upstream=f"http://127.0.0.1:{port}")


def kubectl_proxy(site: Site, server: Server) -> str:
    port = free_port()
    site.spawn("kubectl", "kubectl", "--kubeconfig", server.kubeconfig, "proxy", f"--port={port}")
    await_listener(port)
    return f"http://127.0.0.1:{port}"
