"""An application factory in a project with the src layout."""


def create_app(config, ratio=1):
    def application(env, start):
        start("200 OK", [])
        return [f"{__name__} {config} {ratio}".encode()]
    return application
