"""Fills the sandbox's download cache ahead of the tests: `python -m tests.containers.prefetch`.

It may run at the same time as the tests, which then wait for the item that they need.
"""

from concurrent.futures import ThreadPoolExecutor

from tests.containers import base_images, engine, kubernetes

if __name__ == "__main__":
    if reason := engine.why_no_sandbox_engine():
        print(f"Nothing is fetched, because the sandbox cannot run: {reason}")
    else:
        with ThreadPoolExecutor() as pool:
            steps = [
                pool.submit(step)
                for step in (engine.sandbox_root, base_images.ingredients, kubernetes.programs)
            ]
        for step in steps:
            step.result()
