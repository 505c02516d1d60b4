"""Configures nginx and Traefik as ingress controllers do. Each function returns the program's arguments."""

import json
from pathlib import Path

from cases import HTTP2_HOST
from traffic import Traffic

NGINX_PORTS, TRAEFIK_PORTS = (8080, 8443), (9080, 9443)


def nginx(directory: Path, pem: str, t: Traffic) -> list[str]:
    listen = f"listen {t.address}:{NGINX_PORTS[0]}; listen {t.address}:{NGINX_PORTS[1]} ssl http2;"
    temporary = " ".join(f"{kind}_temp_path {directory}/{kind};" for kind in ("client_body", "proxy", "fastcgi", "scgi", "uwsgi"))
    (directory / "nginx.conf").write_text(f"""
        daemon off; master_process off; pid {directory}/nginx.pid; error_log stderr emerg;
        events {{}}
        http {{
            {temporary} access_log off; client_max_body_size 0;
            ssl_certificate {pem}; ssl_certificate_key {pem};
            proxy_http_version 1.1; proxy_buffering off; proxy_buffer_size 32k; proxy_buffers 4 32k; grpc_buffer_size 32k;
            map $http_upgrade $connection_option {{ default upgrade; "" close; }}
            proxy_set_header Host $host; proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $connection_option;
            grpc_set_header Host $host;
            server {{ {listen} location / {{ proxy_pass http://{t.address}:{t.http1_port}; }} }}
            server {{ {listen} server_name {HTTP2_HOST.decode()}; location / {{ grpc_pass {t.address}:{t.http2_port}; }} }}
        }}""")
    return ["-p", str(directory), "-c", str(directory / "nginx.conf")]


def traefik(directory: Path, pem: str, t: Traffic) -> list[str]:
    backends = {"http": ("PathPrefix(`/`)", t.http1_port), "h2c": (f"Host(`{HTTP2_HOST.decode()}`)", t.http2_port)}
    routers = {name: {"rule": rule, "service": name, "priority": n} for n, (name, (rule, _)) in enumerate(backends.items(), 1)}
    services = {name: {"loadBalancer": {"servers": [{"url": f"{name}://{t.address}:{port}"}]}} for name, (_, port) in backends.items()}
    (directory / "routes.yaml").write_text(json.dumps({"http": {"routers": routers, "services": services},
                                                       "tls": {"stores": {"default": {"defaultCertificate": {"certFile": pem, "keyFile": pem}}}}}))
    return ["--global.checkNewVersion=false", "--global.sendAnonymousUsage=false", "--log.level=FATAL",
            f"--providers.file.filename={directory}/routes.yaml", f"--entryPoints.plain.address={t.address}:{TRAEFIK_PORTS[0]}",
            f"--entryPoints.tls.address={t.address}:{TRAEFIK_PORTS[1]}", "--entryPoints.tls.http.tls=true"]
