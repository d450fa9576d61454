//go:build compat

package main

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/rubato-faas/rubato/internal/needtest"
)

// generate makes projects with the real generators and servers. Copying stands in for "pip install -t".
const generate = `
micromamba create -qy -p "$PWD/env" -c conda-forge django gunicorn fastapi uvicorn \
	python="$(python3 -c 'import sys; print("%d.%d" % sys.version_info[:2])')"
packages=$(env/bin/python -c 'import site; print(site.getsitepackages()[0])')
install() { to=$1; shift; for name; do cp -r "$packages/$name" "$to"; done; }
mkdir django
env/bin/django-admin startproject mysite django
env/bin/python django/manage.py migrate
install django django asgiref sqlparse uvicorn h11 click

cp -r django production
printf 'DEBUG = False\nALLOWED_HOSTS = ["*"]\nSTATIC_ROOT = BASE_DIR / "collected"\n' >>production/mysite/settings.py
env/bin/python production/manage.py collectstatic --noinput

cp -r django gunicorn
install gunicorn gunicorn packaging
mkdir gunicorn/bin
cp env/bin/gunicorn gunicorn/bin
echo 'web: gunicorn mysite.wsgi' >gunicorn/Procfile

install fastapi fastapi starlette pydantic pydantic_core annotated_doc annotated_types anyio idna typing_extensions.py \
	typing_inspection uvicorn h11 click
`

func TestCompatPythonProjects(t *testing.T) {
	t.Parallel()
	needtest.Programs(t, "micromamba", "python3")
	dir := t.TempDir()
	writeSources(t, dir, map[string]string{"fastapi/main.py": `
from fastapi import FastAPI, Request
app = FastAPI()
@app.get("/who")
def who(request: Request): return [request.client.host, request.url_for("who").path]
`})
	sh := exec.CommandContext(t.Context(), "sh", "-ec", generate)
	sh.Dir = dir
	if out, err := sh.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, name := range []string{"django", "production", "gunicorn", "fastapi"} {
		deployProject(t, name, filepath.Join(dir, name))
	}
	deployProject(t, "asgi", filepath.Join(dir, "django"), "--web", "--handler", "mysite.asgi:application")
	for _, name := range []string{"django", "production", "asgi"} {
		expectPage(t, "GET "+name+"/admin/login/", "", `<form action="/function/`+name+`/admin/login/"`)
		expectPage(t, "GET "+name+"/static/admin/css/base.css", "", "200 text/css")
		expectPage(t, "GET "+name+"/static/none.css", "", "404 ")
	}
	expectPage(t, "GET gunicorn/", "", "The install worked successfully")
	expectPage(t, "GET fastapi/who", "", `["127.0.0.1","/function/fastapi/who"]`)
}
