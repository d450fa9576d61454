package testbed

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
)

const (
	s3Store, s3Bucket  = "minio", "data"
	s3Port             = "9000"
	s3Address          = hubAddress + ":" + s3Port
	s3URL              = "http://" + s3Address
	s3User, s3Password = "benchmark", "not-a-secret"
	// functionMB is the memory limit of each function.
	functionMB = 160
)

var pythonEnv = []string{
	"AWS_ACCESS_KEY_ID=" + s3User, "AWS_SECRET_ACCESS_KEY=" + s3Password, "AWS_EC2_METADATA_DISABLED=true",
	"OPENBLAS_NUM_THREADS=1",
}

// files returns the data file of each key that the jobs read from S3, or else as an input.
func (w *worker) files(s3 bool) map[string]string {
	files := map[string]string{}
	for _, j := range w.jobs {
		if j.Key != "" && j.Steps[0].S3 == s3 {
			files[j.Key] = filepath.Join(w.Data, j.File)
		}
	}
	return files
}

// startS3 starts and fills MinIO, if the jobs need it.
func (w *worker) startS3(ctx context.Context) error {
	files := w.files(true)
	list, err := json.Marshal(files)
	if err != nil || len(files) == 0 {
		return err
	}
	minio := command(context.WithoutCancel(ctx), w.MinIO, "server", "--quiet", "--address", s3Address, workDir+"/minio")
	minio.Env = append(minio.Env, "MINIO_ROOT_USER="+s3User, "MINIO_ROOT_PASSWORD="+s3Password,
		"MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_SCANNER_SPEED=slowest")
	if err := w.serve(ctx, "minio", minio, s3URL+"/minio/health/cluster"); err != nil {
		return err
	}
	fill := command(ctx, python, "-B", filepath.Join(w.Data, "python", "fill.py"))
	fill.Env = slices.Concat(fill.Env, pythonEnv, []string{"AWS_ENDPOINT_URL_S3=" + s3URL})
	fill.Stdin = bytes.NewReader(list)
	return execute(fill)
}

func (w *worker) putInputs(ctx context.Context) error {
	files := w.files(false)
	for _, key := range slices.Sorted(maps.Keys(files)) {
		content, err := os.ReadFile(files[key])
		if err != nil {
			return err
		}
		open := func() (io.Reader, error) { return bytes.NewReader(content), nil }
		if _, err := w.client.Put(ctx, key, int64(len(content)), open); err != nil {
			return fmt.Errorf("put %s: %w", key, err)
		}
	}
	return nil
}

// deploy deploys the functions of the jobs, without starting them.
func (w *worker) deploy(ctx context.Context) error {
	deployed := map[function]bool{}
	for _, j := range w.jobs {
		for _, f := range j.Steps {
			if deployed[f] {
				continue
			}
			if err := w.deployFunction(ctx, f); err != nil {
				return fmt.Errorf("deploy %s: %w", f.Name, err)
			}
			deployed[f] = true
		}
	}
	return nil
}

func (w *worker) deployFunction(ctx context.Context, f function) error {
	dir := filepath.Join(workDir, "functions", f.Name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	// Each function gets a package of its own, as those of different authors have.
	files := map[string]string{
		"app.py": "python/" + f.Module + ".py", "bucket.py": "python/bucket.py", "shard.py": "python/shard.py",
	}
	if f.Model != "" {
		files["model.npy"] = f.Model
	}
	for to, from := range files {
		if err := copyFile(filepath.Join(dir, to), filepath.Join(w.Data, from)); err != nil {
			return err
		}
	}
	if f.PaddingMB > 0 {
		padding := make([]byte, f.PaddingMB*1e6)
		_, _ = rand.Read(padding) // it never fails
		if err := os.WriteFile(filepath.Join(dir, "padding"), padding, 0o644); err != nil {
			return err
		}
	}
	line := []string{
		w.Binary, "deploy", f.Name, dir, "--server", gatewayURL, "--no-check", "--handler", "app.handler",
		"--memory", fmt.Sprint(functionMB), "--deadline", fmt.Sprint(f.DeadlineMs, "ms"),
	}
	for _, variable := range pythonEnv {
		line = append(line, "--env", variable)
	}
	if f.S3 {
		line = append(line, "--s3", s3Store)
	}
	return execute(command(ctx, line...))
}
